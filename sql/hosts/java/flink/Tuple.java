package org.apache.flink.api.java.tuple;

import java.util.Arrays;

/** The base of tuples, whose fields are called f0, f1 and so on. */
public abstract class Tuple implements java.io.Serializable {
    private static final long serialVersionUID = 1;

    abstract Object[] fields();

    public int getArity() {
        return fields().length;
    }

    @SuppressWarnings("unchecked")
    public <T> T getField(int position) {
        return (T) fields()[position];
    }

    public <T> void setField(T value, int position) {
        try {
            getClass().getField("f" + position).set(this, value);
        } catch (ReflectiveOperationException error) {
            throw new IndexOutOfBoundsException(position);
        }
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Tuple && Arrays.equals(fields(), ((Tuple) other).fields());
    }

    /** As in Flink, so that hash maps have the same order. */
    @Override
    public int hashCode() {
        int hash = 0;
        for (Object field : fields()) hash = 31 * hash + java.util.Objects.hashCode(field);
        return hash;
    }

    @Override
    public String toString() {
        return "(" + String.join(",", Arrays.stream(fields()).map(String::valueOf).toArray(String[]::new)) + ")";
    }
}

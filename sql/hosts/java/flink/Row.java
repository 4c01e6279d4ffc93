package org.apache.flink.types;

import java.util.*;

/** Fields by position, by name, or both. Stored accumulators hold the names of these members. */
public final class Row implements java.io.Serializable {
    private static final long serialVersionUID = 1;

    private final Object[] byPosition;
    private final Map<String, Integer> positions;
    private final Map<String, Object> byName;

    /** A negative arity gives a row that has only names. */
    public Row(int arity, Map<String, Integer> positions) {
        this.positions = positions;
        byPosition = arity < 0 ? null : new Object[arity];
        byName = arity < 0 ? new HashMap<>() : null;
    }

    public Row(int arity) {
        this(arity, null);
    }

    public Row(RowKind kind, int arity) {
        this(arity);
    }

    public static Row withPositions(int arity) {
        return new Row(arity);
    }

    public static Row withNames() {
        return new Row(-1);
    }

    public static Row of(Object... values) {
        Row row = new Row(values.length);
        System.arraycopy(values, 0, row.byPosition, 0, values.length);
        return row;
    }

    public static Row ofKind(RowKind kind, Object... values) {
        return of(values);
    }

    public RowKind getKind() {
        return RowKind.INSERT;
    }

    public int getArity() {
        return byName == null ? byPosition.length : byName.size();
    }

    private int position(String name) {
        if (positions == null || !positions.containsKey(name)) throw new IllegalArgumentException("the row has no field '" + name + "'");
        return positions.get(name);
    }

    public Object getField(int at) {
        return byPosition[at];
    }

    public Object getField(String name) {
        return byName == null ? byPosition[position(name)] : byName.get(name);
    }

    @SuppressWarnings("unchecked")
    public <T> T getFieldAs(int at) {
        return (T) getField(at);
    }

    @SuppressWarnings("unchecked")
    public <T> T getFieldAs(String name) {
        return (T) getField(name);
    }

    public void setField(int at, Object value) {
        byPosition[at] = value;
    }

    public void setField(String name, Object value) {
        if (byName == null) byPosition[position(name)] = value;
        else byName.put(name, value);
    }

    public Set<String> getFieldNames(boolean withPositions) {
        return byName != null ? byName.keySet() : withPositions && positions != null ? positions.keySet() : null;
    }

    public void clear() {
        if (byName == null) Arrays.fill(byPosition, null);
        else byName.clear();
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Row && Arrays.deepEquals(byPosition, ((Row) other).byPosition) && Objects.equals(byName, ((Row) other).byName);
    }

    @Override
    public int hashCode() {
        return Arrays.deepHashCode(byPosition) ^ Objects.hashCode(byName);
    }

    @Override
    public String toString() {
        return "+I" + (byName == null ? Arrays.deepToString(byPosition) : byName);
    }
}

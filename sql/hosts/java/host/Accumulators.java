package flott.host;

import java.io.*;
import java.lang.reflect.*;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.util.*;

/**
 * Accumulators as bytes. Snapshots hold them, so the format is frozen: a version, and a value that starts with its tag.
 *
 * <p>Flink does not ask for Serializable, so plain classes are written by the names of their fields. A restored class may have other fields.
 */
final class Accumulators {
    private static final int VERSION = 1;
    private static final int DEPTH_MAX = 256;

    /** Only append to these. */
    private enum Tag { NULL, BOOLEAN, BYTE, SHORT, INT, LONG, FLOAT, DOUBLE, STRING, BYTES, DECIMAL, ARRAY, COLLECTION, MAP, FIELDS, SERIALIZED, SORTED }

    private static final Tag[] TAGS = Tag.values();
    /** In the order of their tags. */
    private static final List<Class<?>> SCALARS = List.of(
        Void.class, Boolean.class, Byte.class, Short.class, Integer.class, Long.class, Float.class, Double.class, String.class, byte[].class, BigDecimal.class);
    private static final Set<Class<?>> CONTAINERS = Set.of(
        ArrayList.class, LinkedList.class, ArrayDeque.class, PriorityQueue.class, HashSet.class, LinkedHashSet.class, TreeSet.class, HashMap.class,
        LinkedHashMap.class, TreeMap.class);

    /** Their constructors take a comparator. */
    private static final Set<Class<?>> SORTED = Set.of(PriorityQueue.class, TreeSet.class, TreeMap.class);

    private static final ClassValue<Tag> TAG_OF = new ClassValue<>() {
        @Override
        protected Tag computeValue(Class<?> type) {
            if (SCALARS.contains(type)) return TAGS[SCALARS.indexOf(type)];
            if (type.isArray()) return Tag.ARRAY;
            if (CONTAINERS.contains(type)) return Map.class.isAssignableFrom(type) ? Tag.MAP : Tag.COLLECTION;
            for (Class<?> owner = type; owner != Object.class; owner = owner.getSuperclass()) {
                boolean hasOwnForm = Arrays.stream(owner.getDeclaredMethods()).anyMatch(one -> one.getName().matches("(read|write)(Object|External|Replace|Resolve)"));
                if (hasOwnForm || owner.isSynthetic() || owner.getName().matches("(java|scala)\\..*")) return Tag.SERIALIZED;
            }
            return Tag.FIELDS;
        }
    };

    private interface Maker {
        Object make() throws ReflectiveOperationException;
    }

    private static final ClassValue<Maker> MAKERS = new ClassValue<>() {
        @Override
        protected Maker computeValue(Class<?> type) {
            for (Constructor<?> one : type.getDeclaredConstructors()) if (one.getParameterCount() == 0 && one.trySetAccessible()) return one::newInstance;
            return () -> {
                Field unsafe = Class.forName("sun.misc.Unsafe").getDeclaredField("theUnsafe");
                unsafe.setAccessible(true);
                return unsafe.getType().getMethod("allocateInstance", Class.class).invoke(unsafe.get(null), type);
            };
        }
    };

    private final ClassLoader loader;
    private final Map<String, Class<?>> classes = new HashMap<>();
    /** Those of the current accumulator's classes and fields. A repeated one is written as its position. */
    private final List<String> names = new ArrayList<>();
    private DataOutputStream out;
    private DataInputStream in;

    Accumulators(ClassLoader loader) {
        this.loader = loader;
    }

    byte[] encode(Object accumulator) throws Exception {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        names.clear();
        out = new DataOutputStream(bytes);
        out.write(VERSION);
        write(accumulator, 0);
        return bytes.toByteArray();
    }

    Object decode(byte[] bytes) throws Exception {
        names.clear();
        in = new DataInputStream(new ByteArrayInputStream(bytes));
        if (in.read() != VERSION) throw new Main.Refusal("the snapshot has accumulators of another language or a later version of Flott; restore it with what wrote it");
        try {
            return read();
        } catch (ClassNotFoundException | InvalidClassException | IllegalArgumentException error) {
            throw new Main.Refusal("its accumulator's class has changed since the snapshot (" + error + "); restore it with the original jar");
        }
    }

    private static Comparator<?> comparator(Object value) {
        if (!SORTED.contains(value.getClass())) return null;
        if (value instanceof TreeMap) return ((TreeMap<?, ?>) value).comparator();
        return value instanceof TreeSet ? ((TreeSet<?>) value).comparator() : ((PriorityQueue<?>) value).comparator();
    }

    private void writeName(String name) throws IOException {
        int at = names.indexOf(name);
        out.writeShort(at);
        if (at >= 0) return;
        names.add(name);
        out.writeUTF(name);
    }

    private String readName() throws IOException {
        int at = in.readShort();
        if (at < 0) names.add(in.readUTF());
        return names.get(at < 0 ? names.size() - 1 : at);
    }

    private void writeBytes(byte[] bytes) throws IOException {
        out.writeInt(bytes.length);
        out.write(bytes);
    }

    private byte[] readBytes() throws IOException {
        return in.readNBytes(in.readInt());
    }

    private void write(Object value, int depth) throws Exception {
        if (depth > DEPTH_MAX) throw new Main.Refusal("its accumulator is nested more than " + DEPTH_MAX + " deep, or has a cycle; keep such data in a list");
        Tag tag = value == null ? Tag.NULL : comparator(value) != null ? Tag.SORTED : TAG_OF.get(value.getClass());
        out.write(tag.ordinal());
        switch (tag) {
            case NULL: break;
            case BOOLEAN: out.writeBoolean((Boolean) value); break;
            case BYTE: out.writeByte((Byte) value); break;
            case SHORT: out.writeShort((Short) value); break;
            case INT: out.writeInt((Integer) value); break;
            case LONG: out.writeLong((Long) value); break;
            case FLOAT: out.writeFloat((Float) value); break;
            case DOUBLE: out.writeDouble((Double) value); break;
            case STRING: case DECIMAL: writeBytes(value.toString().getBytes(StandardCharsets.UTF_8)); break;
            case BYTES: writeBytes((byte[]) value); break;
            case SERIALIZED: writeBytes(serialize(value)); break;
            default:
                writeName(value.getClass().getName());
                if (tag == Tag.SORTED) write(comparator(value), depth + 1);
                tag = TAG_OF.get(value.getClass());
                writeParts(tag, tag == Tag.COLLECTION ? ((Collection<?>) value).toArray() : value, depth + 1);
        }
    }

    private void writeParts(Tag tag, Object value, int depth) throws Exception {
        if (tag == Tag.MAP) {
            out.writeInt(((Map<?, ?>) value).size());
            for (Map.Entry<?, ?> entry : ((Map<?, ?>) value).entrySet()) {
                write(entry.getKey(), depth);
                write(entry.getValue(), depth);
            }
        } else if (tag == Tag.FIELDS) {
            out.writeInt(Values.FIELDS.get(value.getClass()).size());
            for (Field field : Values.FIELDS.get(value.getClass())) {
                writeName(field.getName());
                write(field.get(value), depth);
            }
        } else {
            out.writeInt(Array.getLength(value));
            for (int at = 0; at < Array.getLength(value); at++) write(Array.get(value, at), depth);
        }
    }

    private Object read() throws Exception {
        Tag tag = TAGS[in.read()];
        switch (tag) {
            case NULL: return null;
            case BOOLEAN: return in.readBoolean();
            case BYTE: return in.readByte();
            case SHORT: return in.readShort();
            case INT: return in.readInt();
            case LONG: return in.readLong();
            case FLOAT: return in.readFloat();
            case DOUBLE: return in.readDouble();
            case STRING: return new String(readBytes(), StandardCharsets.UTF_8);
            case DECIMAL: return new BigDecimal(new String(readBytes(), StandardCharsets.UTF_8));
            case BYTES: return readBytes();
            case SERIALIZED: return deserialize(readBytes());
            default:
        }
        Class<?> type = find(readName());
        if (tag == Tag.SORTED) return readParts(TAG_OF.get(type), type.getConstructor(Comparator.class).newInstance(read()), in.readInt());
        int count = in.readInt();
        return readParts(tag, tag == Tag.ARRAY ? Array.newInstance(type.getComponentType(), count) : MAKERS.get(type).make(), count);
    }

    @SuppressWarnings("unchecked")
    private Object readParts(Tag tag, Object value, int count) throws Exception {
        for (int at = 0; at < count; at++) {
            if (tag == Tag.ARRAY) Array.set(value, at, read());
            else if (tag == Tag.COLLECTION) ((Collection<Object>) value).add(read());
            else if (tag == Tag.MAP) ((Map<Object, Object>) value).put(read(), read());
            else setField(value, at, readName(), read());
        }
        return value;
    }

    /** Looks at its former position first, since a subclass may repeat a name. */
    private static void setField(Object owner, int position, String name, Object value) throws IllegalAccessException {
        List<Field> fields = Values.FIELDS.get(owner.getClass());
        for (int step = 0; step < fields.size(); step++) {
            Field field = fields.get((position + step) % fields.size());
            if (field.getName().equals(name)) {
                field.set(owner, value);
                return;
            }
        }
    }

    private Class<?> find(String name) throws ClassNotFoundException {
        if (!classes.containsKey(name)) classes.put(name, Class.forName(name, false, loader));
        return classes.get(name);
    }

    private static byte[] serialize(Object value) throws IOException {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        try (ObjectOutputStream stream = new ObjectOutputStream(bytes)) {
            stream.writeObject(value);
        } catch (NotSerializableException error) {
            throw new Main.Refusal("its accumulator holds a " + error.getMessage() + ", which cannot be stored; make that Serializable, or its field transient");
        }
        return bytes.toByteArray();
    }

    private Object deserialize(byte[] bytes) throws IOException, ClassNotFoundException {
        return new ObjectInputStream(new ByteArrayInputStream(bytes)) {
            @Override
            protected Class<?> resolveClass(ObjectStreamClass type) throws ClassNotFoundException {
                return find(type.getName());
            }
        }.readObject();
    }
}

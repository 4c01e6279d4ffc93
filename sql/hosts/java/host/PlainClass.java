package flott.host;

import java.lang.reflect.*;
import java.util.*;

/** How the objects of a plain class or a tuple are read and made. The rules are Flink's. */
final class PlainClass {
    static final ClassValue<PlainClass> OF = new ClassValue<>() {
        @Override
        protected PlainClass computeValue(Class<?> owner) {
            return new PlainClass(owner);
        }
    };

    /** In the order of the row: that of the constructor's parameters, or else the alphabet. */
    final List<Field> fields;
    private final Class<?> owner;
    private final boolean isRecord, hasEmptyConstructor;
    /** With null for a field that is public, or has no such method. */
    private final List<Method> getters = new ArrayList<>(), setters = new ArrayList<>();
    /** The constructor that takes all fields, or null. */
    private Constructor<?> assigning;
    /** Whether only their types tell that its parameters are the fields in their order. */
    private boolean isGuessed;

    private PlainClass(Class<?> owner) {
        this.owner = owner;
        isRecord = owner.getSuperclass() != null && owner.getSuperclass().getName().equals("java.lang.Record");
        hasEmptyConstructor = Arrays.stream(owner.getConstructors()).anyMatch(one -> one.getParameterCount() == 0);
        List<Field> declared = Values.FIELDS.get(owner), order = null;
        // The canonical constructor of a record takes its fields in their order, and is only as visible as the record.
        for (Constructor<?> constructor : isRecord ? owner.getDeclaredConstructors() : owner.getConstructors()) {
            if (constructor.getParameterCount() != declared.size() || order != null && !isGuessed || !constructor.trySetAccessible()) continue;
            List<String> names = ParameterNames.of(constructor);
            List<Field> named = isRecord ? declared : names == null ? null : assigned(declared, names);
            List<Field> taken = named != null ? named : names == null || !hasEmptyConstructor ? declared : null;
            if (taken != null && Arrays.equals(constructor.getParameterTypes(), taken.stream().map(Field::getType).toArray())) {
                assigning = constructor;
                isGuessed = named == null;
                order = taken;
            }
        }
        fields = new ArrayList<>(order == null ? declared : order);
        if (order == null) fields.sort(Comparator.comparing(Field::getName));
        for (Field field : fields) {
            getters.add(accessor(field, false));
            setters.add(accessor(field, true));
        }
    }

    private static String normal(String name) {
        return name.toUpperCase(Locale.ROOT).replace("_", "").replace("$", "");
    }

    /** The field of each name, or null if one has none. */
    private static List<Field> assigned(List<Field> fields, List<String> names) {
        List<Field> free = new ArrayList<>(fields), named = new ArrayList<>();
        for (String name : names) {
            Optional<Field> field = free.stream().filter(one -> one.getName().equals(name)).findFirst()
                .or(() -> free.stream().filter(one -> normal(one.getName()).equals(normal(name))).findFirst());
            if (field.isEmpty()) return null;
            free.remove(field.get());
            named.add(field.get());
        }
        return named;
    }

    private Method accessor(Field field, boolean sets) {
        if (Modifier.isPublic(field.getModifiers())) return null;
        String name = normal(field.getName());
        for (String wanted : sets ? List.of("SET" + name, name, name + "EQ") : isRecord ? List.of(name) : List.of("GET" + name, "IS" + name, name)) {
            for (Method method : owner.getMethods()) {
                boolean fits = sets ? Arrays.equals(method.getParameterTypes(), new Class<?>[] {field.getType()})
                    : method.getParameterCount() == 0 && method.getReturnType() == field.getType();
                boolean isOwn = !Modifier.isStatic(method.getModifiers()) && method.getDeclaringClass() != Object.class;
                if (fits && isOwn && normal(method.getName()).equals(wanted) && method.trySetAccessible()) return method;
            }
        }
        return null;
    }

    /** Whether it has a constructor of all fields that cannot be matched with them, and no other way to be made. */
    boolean isUnclear() {
        return assigning == null && !hasEmptyConstructor && Arrays.stream(owner.getConstructors()).anyMatch(one -> one.getParameterCount() == fields.size());
    }

    Object get(Object value, int at) {
        try {
            return getters.get(at) == null ? fields.get(at).get(value) : getters.get(at).invoke(value);
        } catch (ReflectiveOperationException error) {
            throw new IllegalStateException(error);
        }
    }

    Object make(Object[] values) {
        try {
            if (assigning != null && !(isGuessed && hasEmptyConstructor)) return checked(assigning.newInstance(values), values);
            Object made = owner.getConstructor().newInstance();
            for (int at = 0; at < values.length; at++) {
                if (setters.get(at) == null) fields.get(at).set(made, values[at]);
                else setters.get(at).invoke(made, values[at]);
            }
            return made;
        } catch (ReflectiveOperationException error) {
            throw new IllegalStateException(error);
        }
    }

    /** Refuses an object whose fields have each other's values. */
    private Object checked(Object made, Object[] values) throws IllegalAccessException {
        if (!isGuessed) return made;
        List<Object> given = Arrays.asList(values), found = new ArrayList<>();
        for (Field field : fields) found.add(field.get(made));
        if (found.equals(given) || !found.containsAll(given) || !given.containsAll(found)) return made;
        throw new Main.Refusal("the constructor of " + owner.getName() + " takes the fields in another order; give its parameters their names, and compile with -g");
    }
}

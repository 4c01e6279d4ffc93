package org.apache.flink.table.types.inference;

import java.util.List;
import org.apache.flink.table.types.DataType;

/** Types that a function gives in code. */
public final class TypeInference {
    /** Null accepts any arguments. */
    public List<DataType> typedArguments;
    public List<String> namedArguments = List.of();
    public TypeStrategy outputTypeStrategy;

    public static Builder newBuilder() {
        return new Builder();
    }

    public static class Builder {
        private final TypeInference built = new TypeInference();

        public Builder typedArguments(List<DataType> types) {
            built.typedArguments = types;
            return this;
        }

        public Builder typedArguments(DataType... types) {
            return typedArguments(List.of(types));
        }

        public Builder namedArguments(String... names) {
            built.namedArguments = List.of(names);
            return this;
        }

        public Builder outputTypeStrategy(TypeStrategy strategy) {
            built.outputTypeStrategy = strategy;
            return this;
        }

        /** Accumulators are stored by their classes. */
        public Builder accumulatorTypeStrategy(TypeStrategy strategy) {
            return this;
        }

        public TypeInference build() {
            return built;
        }
    }
}

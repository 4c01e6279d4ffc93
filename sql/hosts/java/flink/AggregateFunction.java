package org.apache.flink.table.functions;

import org.apache.flink.api.common.typeinfo.TypeInformation;

/** Its methods {@code accumulate}, and perhaps {@code retract} and {@code merge}, change an accumulator. */
public abstract class AggregateFunction<T, A> extends UserDefinedFunction {
    public abstract A createAccumulator();

    public abstract T getValue(A accumulator);

    public TypeInformation<T> getResultType() {
        return null;
    }
}

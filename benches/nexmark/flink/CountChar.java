// The function that Nexmark's q14 registers by this class name.

package com.github.nexmark.flink.udf;

import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.functions.ScalarFunction;

public final class CountChar extends ScalarFunction {
    /** Counts the bytes of `text` that equal the first of `letter`. Takes Flink's internal strings, to decode nothing. */
    public long eval(
            @DataTypeHint(value = "STRING", bridgedTo = StringData.class) StringData text,
            @DataTypeHint(value = "STRING", bridgedTo = StringData.class) StringData letter) {
        if (text == null) {
            return 0;
        }
        byte wanted = letter.toBytes()[0];
        long count = 0;
        for (byte found : text.toBytes()) {
            count += found == wanted ? 1 : 0;
        }
        return count;
    }
}

from pyflink.table.udf import AggregateFunction, udaf


class Total(AggregateFunction):
    def create_accumulator(self):
        return [0]

    def accumulate(self, accumulator, value):
        accumulator[0] += value

    def get_value(self, accumulator):
        return accumulator[0]


total = udaf(Total(), result_type="BIGINT")

-- Orders come from the archive, and the figures go to a second table.
SET 'execution.runtime-mode' = 'batch';

CREATE VIEW orders AS SELECT city, quantity, price, ordered_at FROM warehouse.board.archive;
CREATE TABLE figures WITH ('table-name' = 'batch') LIKE live;
CREATE TABLE archive WITH ('connector' = 'blackhole') LIKE warehouse.board.archive (EXCLUDING ALL);

SET 'execution.checkpointing.interval' = '10 s';

-- Logins and payments share a topic, keyed by account, so those of one account arrive in order. The patterns then need not
-- wait for a watermark. They compare the events' own times, so reading a backlog finds no false bursts.
CREATE TABLE activity (id STRING, kind STRING, account BIGINT, country STRING, amount DECIMAL(12, 2), at_ms BIGINT, arrived AS PROCTIME())
WITH ('connector' = 'kafka', 'properties.bootstrap.servers' = '${KAFKA_ADDRESS}', 'topic' = 'alerts-activity',
  'scan.startup.mode' = 'earliest-offset', 'format' = 'json');

CREATE TABLE accounts (id BIGINT, name STRING, home STRING, tier STRING)
WITH ('connector' = 'redis', 'url' = '${REDIS_URL}', 'command' = 'hgetall', 'key.prefix' = 'account:');

-- Without a cache, a changed rule holds for the next event. As text, so that a typo turns off one rule and not the job.
CREATE TABLE rules (tier STRING, burst_payments STRING, burst_seconds STRING, takeover_amount STRING, takeover_seconds STRING)
WITH ('connector' = 'redis', 'url' = '${REDIS_URL}', 'command' = 'hgetall', 'key.prefix' = 'rules:');

-- With this key, an alert that is found again after a restart is stored once.
CREATE TABLE alerts (
  rule STRING, payment STRING, account BIGINT, name STRING, amount DECIMAL(38, 2), detail STRING, paid_ms BIGINT,
  PRIMARY KEY (rule, payment) NOT ENFORCED
) WITH ('connector' = 'mongodb', 'uri' = '${MONGODB_URI}', 'database' = 'alerts', 'collection' = 'alerts',
  'sink.buffer-flush.interval' = '1 ms');

CREATE VIEW events AS
SELECT e.*, a.name, a.home,
  TRY_CAST(r.burst_payments AS INT) AS burst_payments, 1000 * TRY_CAST(r.burst_seconds AS BIGINT) AS burst_ms,
  TRY_CAST(r.takeover_amount AS DECIMAL(12, 2)) AS takeover_amount, 1000 * TRY_CAST(r.takeover_seconds AS BIGINT) AS takeover_ms
FROM activity AS e
LEFT JOIN accounts FOR SYSTEM_TIME AS OF e.arrived AS a ON a.id = e.account
JOIN rules FOR SYSTEM_TIME AS OF e.arrived AS r ON r.tier = COALESCE(a.tier, 'standard');

CREATE VIEW payments AS SELECT * FROM events WHERE kind = 'payment';

-- Many orders are paid within a few seconds. WITHIN bounds the state, and so the seconds of a rule.
CREATE VIEW bursts AS
SELECT 'burst', payment, account, name, amount, CAST(orders AS STRING) || ' orders in a row', paid_ms
FROM payments MATCH_RECOGNIZE (
  PARTITION BY account ORDER BY arrived
  MEASURES Z.id AS payment, Z.name AS name, SUM(amount) AS amount, COUNT(*) AS orders, Z.at_ms AS paid_ms
  AFTER MATCH SKIP PAST LAST ROW
  PATTERN (A B*? Z) WITHIN INTERVAL '1' HOUR
  DEFINE
    B AS B.at_ms - A.at_ms <= B.burst_ms AND B.burst_payments IS NOT NULL,
    Z AS Z.at_ms - A.at_ms <= Z.burst_ms AND COUNT(B.id) + 2 >= Z.burst_payments);

-- A login from abroad, and soon a large payment.
CREATE VIEW takeovers AS
SELECT 'takeover', payment, account, name, amount, 'after a login from ' || country, paid_ms
FROM events MATCH_RECOGNIZE (
  PARTITION BY account ORDER BY arrived
  MEASURES P.id AS payment, P.name AS name, P.amount AS amount, L.country AS country, P.at_ms AS paid_ms
  AFTER MATCH SKIP PAST LAST ROW
  PATTERN (L X*? P) WITHIN INTERVAL '1' HOUR
  DEFINE
    L AS L.kind = 'login' AND L.country <> L.home,
    X AS X.at_ms - L.at_ms <= X.takeover_ms AND (X.kind = 'login' AND X.country <> X.home) IS NOT TRUE,
    P AS P.at_ms - L.at_ms <= P.takeover_ms AND P.kind = 'payment' AND P.amount >= P.takeover_amount);

INSERT INTO alerts SELECT * FROM bursts UNION ALL SELECT * FROM takeovers;

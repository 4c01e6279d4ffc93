"""TEST_CLUSTER is the address of a cluster with two slots."""

import os

import pytest

import flott


def test_a_job_is_submitted_saved_rescaled_resumed_and_cancelled(ticks, tmp_path):
    script = ticks + "CREATE TABLE sink (k INT, n BIGINT) WITH ('connector' = 'blackhole');"
    script += "INSERT INTO sink SELECT MOD(n, 5), COUNT(*) FROM ticks GROUP BY MOD(n, 5)"
    settings = {"execution.checkpointing.interval": "5 s", "execution.checkpointing.dir": tmp_path / "checkpoints"}
    with flott.connect(os.environ["TEST_CLUSTER"], settings=settings) as con, pytest.warns(flott.SqlWarning, match="state"):
        first = con.submit(script).id
    with flott.connect(os.environ["TEST_CLUSTER"], settings=settings) as con:
        job = con.job(first[:8])
        assert os.path.isfile(job.savepoint(tmp_path).removeprefix("file://") + "/_metadata")
        job.rescale(2)
        assert con._gateway.command("info", first)["vertices"][-1]["parallelism"] == 2
        resumed = con.submit(script, from_savepoint=job.stop(tmp_path))
        assert (job.status(), [one.id for one in con.jobs()]) == ("FINISHED", [resumed.id])
        resumed.cancel()
        assert len(con.sql("SELECT * FROM ticks LIMIT 2").rows()) == 2
        con.udf("BIGINT", columns=None, name="twice")(lambda n: 2 * n)
        assert con.sql("SELECT twice(n) FROM frame", frame={"n": [21]}).rows() == [(42,)]
        assert con.jobs() == []


def test_errors_have_codes(check_failures):
    with flott.connect(os.environ["TEST_CLUSTER"], settings={"parallelism.default": 1}) as con:
        check_failures(con)
        with pytest.raises(flott.Error, match="^there is no job [^{]*$") as raised:
            con.job("nobody")
        assert (raised.value.code, raised.value.subject) == ("unknown-job", "nobody")

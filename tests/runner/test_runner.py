"""The runner, on a small crate that cargo really builds."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import lanes
from admission import Admission
from run import read_times

HERE = Path(__file__).resolve().parent
TESTS = """
#[test] fn fine() {}
#[test] #[should_panic] fn fine_with_a_panic() { panic!() }
#[test] fn wrong() { panic!("on purpose") }
#[test] fn exits() { std::process::exit(0) }
#[test] fn hangs() { loop { std::thread::park() } }
#[test] fn timed_sleep() { std::thread::sleep(std::time::Duration::from_secs(1)) }
#[test] fn timed_work_of_an_orphan() {
    std::process::Command::new("sh").args(["-c", "(ulimit -t 1; while :; do :; done) &"]).output().unwrap();
}
"""


class Runner(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        self.target = self.folder / "target"
        self.target.mkdir()

    def checkout(self, name, code):
        root = self.folder / name
        (root / "src").mkdir(parents=True)
        (root / "Cargo.toml").write_text('[package]\nname = "flott-small"\nedition = "2024"\n')
        (root / "src/lib.rs").write_text(code)
        subprocess.run(["git", "init", "--quiet"], cwd=root, check=True)
        return root

    def cargo(self, root):
        command = ["cargo", "build", "--quiet", "--tests", "--message-format=json", "--target-dir", self.target]
        return subprocess.check_output(command, cwd=root, text=True)

    def compiles(self, root):
        subprocess.run([sys.executable, HERE / "checkouts.py", "adopt", self.target], cwd=root, check=True)
        messages = self.cargo(root)
        subprocess.run([sys.executable, HERE / "checkouts.py", "seal", self.target], cwd=root, check=True)
        return '"fresh":false' in messages

    def test_only_tests_that_ran_and_passed_count_as_passed(self):
        root = self.checkout("one", TESTS)
        (root / "built").write_text(self.cargo(root))
        for only, seconds, code, said in [
            ("fine timed", 100, 0, "4 passed, 0 failed"),
            ("fine wrong", 100, 1, "FAILED . wrong\n2 passed, 1 failed"),
            ("exits fine", 100, 1, "0 passed, 3 failed"),
            ("hangs", 2, 1, "was killed after 2 s"),
            ("fine missing", 100, 1, "no test has 'missing'"),
        ]:
            command = [sys.executable, HERE / "run.py", "built", "times", "--only", only]
            ended = subprocess.run(command, cwd=root, env=os.environ | {"TEST_SECONDS": str(seconds)}, capture_output=True, text=True)
            self.assertIn(said, ended.stdout + ended.stderr)
            self.assertEqual(ended.returncode, code)
        times = read_times(root / "times")
        self.assertLess(times[". timed_sleep"][1], 0.5)
        self.assertGreater(times[". timed_work_of_an_orphan"][1], 0.5)

    def test_another_checkout_compiles_only_if_it_differs(self):
        older, first = self.checkout("older", "// older"), self.checkout("first", "")
        self.assertTrue(self.compiles(first))
        self.assertFalse(self.compiles(self.checkout("clone", "")))
        self.assertTrue(self.compiles(older))
        self.assertTrue(self.compiles(first))
        (first / "src/lib.rs").write_text("// built without the script")
        self.cargo(first)
        self.assertTrue(self.compiles(self.checkout("second clone", "")))

    def test_each_test_has_one_lane_and_the_longest_lane_is_first(self):
        tests = [lanes.Test("tests", "system", f"{module}::t{n}") for module in ("yarn", "hdfs", "cluster") for n in range(9)]
        planned = lanes.plan(tests, {"tests cluster::t3": 400}, 6)
        self.assertCountEqual([test for lane in planned for test in lane.tests], tests)
        self.assertEqual([(lane.title, len(lane.tests)) for lane in planned[:2]], [("tests/cluster", 1), ("hadoop", 18)])

    def test_a_slow_machine_starts_no_more_servers_but_a_large_one_does(self):
        tests = [lanes.Test("tests", "system", f"{'cluster' if n % 10 else 'yarn'}::t{n}") for n in range(200)]
        for seconds, at_once, servers in [(10, 6, 1), (100, 6, 1), (100, 16, 2)]:
            planned = lanes.plan(tests, {str(test): seconds for test in tests}, at_once)
            self.assertEqual(sum(lane.title == "hadoop" for lane in planned), servers)

    def test_each_core_has_a_long_lane_and_short_lanes_fill_idle_time(self):
        a, b, c, d, e = planned = [lanes.Lane(title, [], 0) for title in "abcde"]
        admission = Admission(planned, cores=2, most=3)
        self.assertEqual([admission.start(idle) for idle in (0, 0, 0, 1, 1)], [a, b, None, e, None])
        admission.end(a)
        admission.end(e)
        self.assertEqual([admission.start(idle) for idle in (0, 0, 1)], [c, None, d])

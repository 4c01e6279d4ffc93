"""The trend rule on made-up series."""

import random
import unittest

from trend import Allowance, growth

STRICT = Allowance(slack=1)
SAMPLES = range(400)


class Trends(unittest.TestCase):
    def test_linear_growth_is_one(self):
        self.assertEqual(growth([100 + at for at in SAMPLES], STRICT), [187, 267, 347, 427])

    def test_growth_shows_under_noise_spikes_and_teeth(self):
        draw = random.Random(1)
        for name, extra in {
            "noise": lambda at: draw.uniform(0, 100),
            "spikes": lambda at: 100_000 * (at % 20 == 0),
            "teeth": lambda at: at % 30 * 10,
            "gaps": lambda at: -at * (at % 25 == 0),
        }.items():
            with self.subTest(name):
                self.assertTrue(growth([at + extra(at) for at in SAMPLES], STRICT))

    def test_growth_in_stairs_is_one(self):
        self.assertTrue(growth([at // 50 * 10 for at in SAMPLES], STRICT))

    def test_no_sawtooth_with_two_teeth_is_one(self):
        for period in range(2, len(SAMPLES) // 2 + 1):
            for phase in range(0, period, 3):
                self.assertIsNone(growth([(at + phase) % period for at in SAMPLES], STRICT), (period, phase))

    def test_noise_is_none(self):
        draw = random.Random(1)
        for _ in range(200):
            self.assertIsNone(growth([draw.expovariate(0.01) for _ in SAMPLES], STRICT))

    def test_warm_up_a_step_and_a_decline_are_none(self):
        self.assertIsNone(growth([min(at, 200) for at in SAMPLES], STRICT))
        self.assertIsNone(growth([1000 - at for at in SAMPLES], STRICT))
        for step in SAMPLES:
            self.assertIsNone(growth([100 * (at > step) for at in SAMPLES], STRICT))

    def test_a_rise_within_the_allowance_is_none(self):
        self.assertIsNone(growth(SAMPLES, Allowance(slack=300)))
        self.assertIsNone(growth([1000 + at for at in SAMPLES], STRICT))

    def test_growth_counts_only_above_its_cap(self):
        self.assertIsNone(growth(SAMPLES, Allowance(slack=1, cap=400)))
        self.assertTrue(growth(SAMPLES, Allowance(slack=1, cap=300)))

    def test_few_samples_show_nothing(self):
        for count in (0, 1, 19):
            self.assertIsNone(growth(range(count), STRICT))

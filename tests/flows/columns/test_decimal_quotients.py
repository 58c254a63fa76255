"""Quotients of decimals have Python's digits, places and signs."""

import operator
from decimal import Decimal
from random import Random

import pytest

pytest.importorskip("pyarrow")

from bloompy_mr.flows.columns.arrays.array_conversion import RowFallback, from_python, to_python
from bloompy_mr.flows.columns.operators.decimal_quotients import ROUNDINGS, Quotients, addends_of, quotient_of


def random_decimals(random, most_digits):
    places = random.randrange(3)
    limits = [10 ** random.randint(1, most_digits) for _ in range(100)]
    digits = [random.choice([random.randrange(1, limit), limit // 10, limit - 1, 2 ** (limit.bit_length() - 1)]) for limit in limits]
    return [Decimal(number * random.choice([1, -1])).scaleb(-places) for number in digits]


def quotients_of(pairs):
    return Quotients.of(*map(from_python, zip(*pairs, strict=True)))


@pytest.mark.campaign(size=100)
def test_quotients_are_those_of_python(seeds):
    for seed in seeds:
        random = Random(seed)
        pairs = list(zip(random_decimals(random, 13), random_decimals(random, 7), strict=True))
        pairs.append((abs(pairs[0][0]) * 0, abs(pairs[0][1])))
        quotients = quotients_of(pairs)
        places, limbs = quotients.digits()
        assert [str(total) for total, _ in map(addends_of, places.tolist(), limbs.T.tolist(), strict=True)] == [str(a / b) for a, b in pairs], seed
        fractions = zip(quotients.numerators.tolist(), quotients.denominators.tolist(), strict=True)
        assert [str(quotient_of(*fraction, quotients.ideal_places)) for fraction in fractions] == [str(a / b) for a, b in pairs], seed
        assert to_python(quotients.floats()) == [float(a / b) for a, b in pairs], seed
        assert to_python(quotients.compared(operator.le, quotients_of([(1, 2)]))) == [a / b <= Decimal("0.5") for a, b in pairs], seed
        pairs = [(a, b) for a, b in pairs if not -1 < a / b < 0]
        for mode in ROUNDINGS:
            expected = [str((a / b).quantize(Decimal("0.01"), mode)) for a, b in pairs]
            assert list(map(str, to_python(quotients_of(pairs).rounded(2, mode)))) == expected, seed


@pytest.mark.parametrize("pair", [(1, 0), (0, -1), (-1, 1_000), (10**17, 3)])
def test_errors_negative_zeros_and_long_results_are_left_to_python(pair):
    with pytest.raises(RowFallback):
        quotients_of([pair]).rounded(2, "ROUND_HALF_UP")

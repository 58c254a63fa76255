"""The evaluator that programs use. It runs rules as generated functions, and updates views by their changes.

Begin with `evaluator.py`.
"""

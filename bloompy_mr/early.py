"""Keeps an earlier import path of `EarlyOutput` working."""

from bloompy_mr.online.early import EarlyOutput

__all__ = ["EarlyOutput"]

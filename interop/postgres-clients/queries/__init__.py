"""Queries for the comparison with PostgreSQL."""

"""Events for tests, in each of their forms."""

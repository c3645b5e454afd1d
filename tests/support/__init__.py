"""What tests share. Tests import this package and never each other. Benchmarks may import it too."""

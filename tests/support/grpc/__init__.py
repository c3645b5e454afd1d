"""Both ends of a gRPC connection, in the process of the test."""

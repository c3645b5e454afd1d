"""The parts of a simulated cluster: Raft, Swim, storage engines and disks, in simulated time."""

"""The folds that record what the log contains, without judging the cluster.

The log is a sequence of *windows*, each with the events of a short time. A *fold* processes each window in order, and
keeps a result up to date, without I/O or a clock.

    newest               the state: the newest event of each key
    coverage             when events of a node are missing
    timeline             counts and measurements for each second
    silences             the silences of operators
    stored_publishers    which seqs of each publisher are stored

Each fold can save its content as a *keyframe* and continue from it, so that a restart need not read the whole log.
``codec`` defines their common format. The other modules are parts of these folds.
"""

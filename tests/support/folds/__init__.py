"""Windows for the folds, and models of what the folds compute."""

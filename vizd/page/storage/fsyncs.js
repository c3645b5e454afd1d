/** The durations of fsyncs over time, from `/api/storage/fsyncs`. Pure. */

/**
 * The steps with fsyncs, `{node, from, to, counts}`: those of an answer, after the `earlier` ones that it does not
 * replace. Steps that have ended by `keptFrom` are dropped.
 */
export function fsyncColumns({ from, step_ms: stepMs, nodes }, earlier, keptFrom) {
  const columns = earlier.filter((column) => column.to > keptFrom && column.to <= (from ?? Infinity));
  for (const { node, counts: byStep } of nodes) {
    byStep.forEach((counts, step) => {
      if (counts.length) columns.push({ node, from: from + step * stepMs, to: from + (step + 1) * stepMs, counts });
    });
  }
  return columns;
}

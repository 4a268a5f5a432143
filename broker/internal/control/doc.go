// Package control groups what operators allow, limit and change at a broker:
//
//   - access is the gate that authenticates and authorizes each request, with the users that the package users replicates.
//   - quota limits rates, with token buckets and delayed responses.
//   - scaling drains and retires a replica group and pauses ordered topics. sendgate is the check that sends pass for it.
//   - deletion orders the deletions of topics and consumer groups in the CommitLog. tombstone is the check that writes pass for it.
//   - liveconfig keeps the configuration that a broker runs with: it applies run-time updates and the cluster settings.
//   - resolve gives proxies the settings of topics and consumer groups, and loglevel changes the log level at run time.
//
// They may import each other, the other folders of broker/internal, the broker's exported subpackages, such as topic and write, and the
// layers below the servers except admin, client and internal/ops.
//
// access, quota, sendgate and tombstone belong to this folder, but stand directly in broker/internal, because the released API names their
// types.
package control

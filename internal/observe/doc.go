// Package observe groups the means by which a server shows its state to operators:
//
//   - exporter serves metrics and health checks over HTTP, and pushes metrics by OTLP. Each server defines its own metrics.
//   - condition names the ways in which a running broker is unhealthy. Heartbeats, health checks, metrics and events read that one set.
//   - ratelog limits repeated log lines, and logs the start, the reminders and the end of a lasting failure.
//   - certexpiry warns before a TLS certificate expires.
//
// They may import only base packages, so that every layer can use them.
//
// exporter and condition belong to this folder, but stand directly in internal, because the released API names their types.
package observe

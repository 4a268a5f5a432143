// Package ops groups the operators' procedures. The commands and the console share them, and only parse input and show results. No other
// server imports them.
//
//   - metachange plans and applies changes of topics and consumer groups, and settingschange those of the cluster settings.
//   - resources exports and applies resource files, and builds on those two.
//   - mirror copies one cluster into another, and makes the cut-over.
//   - backupadmin has the operations on backups that need a running broker, such as restoring one topic.
//   - forget removes stopped brokers from the records of a cluster.
//   - confgen generates the configuration files of a cluster, and contexts is the user's file of saved clusters.
//   - retention derives how long a broker keeps the messages of a topic.
//
// They may import admin, client, remoting, protocol, message, internal/cluster, internal/objectstore, internal/security, internal/wire and
// the base packages.
package ops

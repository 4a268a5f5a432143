// Package handlers groups the request handlers that several kinds of server share. Each server adds them to its own routes:
//
//   - clustergate is the access control of NameServers and Controllers.
//   - keyroute edits a server's cluster key file for cluster rotate-key.
//   - diagnostics serves the metrics and profiles for debug bundle.
//   - openports reports the unprotected ports for doctor.
//
// They may import remoting, protocol, internal/security, internal/observe and the base packages.
//
// openports belongs to this folder, but stands directly in internal, because the released API names its types.
package handlers

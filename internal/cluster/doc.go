// Package cluster groups what several roles, or servers and commands, must know alike about a cluster:
//
//   - nameservers looks something up at a list of NameServers, and keeps that list current by discovery. addresses changes such lists at
//     run time.
//   - inventory lists all replica groups, including the stopped ones.
//   - operation is the claim and the record of a command with several steps, and builds on inventory.
//   - clustersettings is the document of the settings that all brokers share, with the rules for accepting it.
//   - membership describes the members of a consumer group, and derives the application's mistakes from them.
//   - static has the mappings of static topics, and plans their moves.
//   - mirrored classifies the records of a mirror's source, for the mirror and its target.
//   - zones decides whether one zone could hold every acknowledged copy, or a majority of the Controllers.
//
// They may import remoting, protocol, message, internal/storage, internal/observe and the base packages. They are below admin and client; a
// procedure that needs those belongs in internal/ops.
//
// clustersettings, nameservers and static belong to this folder, but stand directly in internal, because the released API names their types.
package cluster

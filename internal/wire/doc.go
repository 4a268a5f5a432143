// Package wire groups the rules about requests and messages on which clients, proxies and brokers must agree. The codes, headers and frames
// themselves are in the package protocol.
//
//   - request says for each client request whether a former master forwards it, and how a proxy repeats it.
//   - trunk carries a proxy's clients as channels of one connection, and proxyheader reads a load balancer's PROXY protocol header.
//   - filter selects messages by tag or SQL92 expression, inflate decompresses their bodies, and jumphash maps FIFO groups to queues.
//   - groupattr checks the attributes of a consumer group, and topicsize has the fields with which a broker reports a topic's size.
//   - grpcclient is the minimal gRPC client of the commands.
//
// They do not depend on each other. They may import protocol, message and the base packages, but not remoting.
//
// filter belongs to this folder, but stands directly in internal, because the released API names its types.
package wire

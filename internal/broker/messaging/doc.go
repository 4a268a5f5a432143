// Package messaging groups the requests with which clients send and receive messages:
//
//   - produce serves sends, and dedup recognizes a send that is already stored.
//   - pull serves pulls with their long polls, and the queries for messages and offsets.
//   - pop serves POP consumption, consume modes and queue assignment. lite serves LMQs and lite topics, also through pop.
//   - visible leaves out the messages that a deletion, a purge or a maximum age hides.
//   - resolve gives proxies the settings of topics and consumer groups.
//   - unread finds the messages that some consumer has yet to read, for retention.
package messaging

package api

import (
	"github.com/quorate/quorate/internal/console/views"
)

type view = *views.View

func (s *server) nodeRoutes() {
	handle(s, "GET /overview", "Summarize the cluster", view.Overview)
	handle(s, "GET /nodes", "List servers", view.Nodes)
	handle(s, "GET /nodes/{address}", "Describe a server", view.Node)
	handle(s, "PUT /nodes/{address}/log-level", "Set log level", view.SetLogLevel)
	handle(s, "GET /nodes/{address}/what-if", "Predict the effect of a drain", view.WhatIf)
	handle(s, "POST /nodes/{address}/drain", "Exclude from elections", view.Drain)
	handle(s, "POST /nodes/{address}/resume", "Resume broker", view.Resume)
	handle(s, "GET /ha", "Describe a replica group", view.Replication)
	handle(s, "GET /retirements", "List drains, retirements and paused topics", view.Retirements)
	handle(s, "GET /tiers", "List the backup and archive of each replica group", view.Tiers)
	handle(s, "GET /mirrors", "List the replica groups that mirror another cluster", view.Mirrors)
	handle(s, "GET /clients", "List connected clients", view.Clients)
	handle(s, "GET /cluster-settings", "List the cluster settings, their state on each broker, and drift", view.ClusterSettings)
	check(s, "POST /cluster-settings/check", "Check cluster settings", view.CheckSettings)
	handle(s, "PUT /cluster-settings", "Change cluster settings", view.ChangeSettings)
}

func (s *server) topicRoutes() {
	handle(s, "GET /topics", "List topics", view.Topics)
	handle(s, "POST /topics", "Create topic", view.CreateTopic)
	handle(s, "GET /topic-names", "List the names of user topics", view.TopicNames)
	handle(s, "GET /topics/{topic}", "Describe a topic", view.Topic)
	handle(s, "GET /topics/{topic}/preview", "Preview the creation or update of a topic", view.PreviewTopic)
	handle(s, "PUT /topics/{topic}", "Update topic", view.UpdateTopic)
	handle(s, "DELETE /topics/{topic}", "Delete topic", view.DeleteTopic)
	handle(s, "GET /topics/{topic}/purge", "Preview the purge of a topic", view.PreviewPurge)
	handle(s, "POST /topics/{topic}/purge", "Purge topic", view.PurgeTopic)
	handle(s, "GET /topics/{topic}/producers", "List a topic's recent senders", view.Producers)
	handle(s, "GET /topics/{topic}/messages", "Browse and filter messages", view.Browse)
	handle(s, "GET /topics/{topic}/next-message", "Find the first message of a queue at or after an offset", view.NextMessage)
	handle(s, "POST /topics/{topic}/messages", "Send message", view.Send)
}

func (s *server) groupRoutes() {
	handle(s, "GET /groups", "List consumer groups", view.Groups)
	handle(s, "POST /groups", "Create consumer group", view.CreateGroup)
	handle(s, "GET /groups/{group}", "Describe a consumer group", view.Group)
	handle(s, "PUT /groups/{group}", "Update consumer group", view.UpdateGroup)
	handle(s, "DELETE /groups/{group}", "Delete consumer group", view.DeleteGroup)
	handle(s, "GET /groups/{group}/client", "Get a consumer's subscriptions and stack", view.Consumer)
	handle(s, "GET /groups/{group}/reset", "Preview an offset reset", view.PreviewReset)
	handle(s, "POST /groups/{group}/reset", "Reset offsets", view.ResetOffsets)
	handle(s, "GET /dlq", "List dead-letter queues", view.DeadLetterQueues)
	handle(s, "GET /dlq/{group}", "List which dead letters have been resent", view.DeadLetters)
	handle(s, "POST /dlq/{group}/resend", "Resend dead letters", view.ResendDeadLetters)
	download(s, "GET /dlq/{group}/export.jsonl", "Export dead letters as JSON Lines", file{"dead-letters.jsonl", "application/jsonl"}, view.ExportJSON)
	download(s, "GET /dlq/{group}/export.csv", "Export dead letters as CSV", file{"dead-letters.csv", "text/csv; charset=utf-8"}, view.ExportCSV)
}

func (s *server) messageRoutes() {
	handle(s, "GET /messages", "Find messages by id or key", view.Search)
	handle(s, "GET /messages/{broker}/{logOffset}", "Get a message", view.Message)
	handle(s, "GET /messages/{broker}/{logOffset}/delivery", "List the groups and replicas that have a message", view.Delivery)
	handle(s, "POST /messages/{broker}/{logOffset}/resend", "Resend message", view.Resend)
	download(s, "GET /messages/{broker}/{logOffset}/body", "Download a message body", file{"message.bin", "application/octet-stream"}, view.MessageBody)
	handle(s, "GET /trace", "Get a message's trace", view.Trace)
	handle(s, "GET /timers", "List pending timers", view.Timers)
	handle(s, "POST /timers/recall", "Recall timer", view.RecallTimer)
	handle(s, "GET /delay-levels", "List delay levels with waiting messages", view.DelayLevels)
	handle(s, "GET /transactions", "List open transactions", view.Transactions)
}

func (s *server) accessRoutes() {
	handle(s, "GET /rights", "List the actions on a resource that the visitor may not take", view.Rights)
	handle(s, "GET /users", "List users", view.Users)
	handle(s, "POST /users", "Create user", view.CreateUser)
	handle(s, "PUT /users/{user}", "Update user", view.UpdateUser)
	handle(s, "DELETE /users/{user}", "Delete user", view.DeleteUser)
	handle(s, "GET /rules", "List rules", view.Rules)
	handle(s, "PUT /users/{user}/rules", "Save rule", view.PutRule)
	handle(s, "DELETE /users/{user}/rules", "Delete rule", view.DeleteRule)
	handle(s, "GET /users/{user}/check", "Ask whether a user may do something", view.CheckAccess)
	handle(s, "GET /quotas", "List quotas", view.Quotas)
	handle(s, "PUT /quotas", "Set quota", view.SetQuota)
	handle(s, "DELETE /quotas", "Delete quota", view.DeleteQuota)
}

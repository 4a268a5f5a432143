package resources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/metachange"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

type topic = protocol.TopicConfig

const (
	// untyped is RocketMQ's word for a topic without a message type.
	untyped = "unspecified"
	// noPerm is a topic that is neither readable nor writable, as the console can set it.
	noPerm = "none"
	// mixedKey is the broker's key that allows the type mixed.
	mixedKey = "enableMixedMessageType"
)

func checkName(name string, bytesMax int) error {
	if len(name) > bytesMax || !names.Legal(name) {
		return fmt.Errorf("use at most %d letters, digits and - _ %% |", bytesMax)
	}
	return nil
}

func nameSchema(bytesMax int) object {
	return object{"type": "string", "pattern": names.Pattern, "maxLength": bytesMax}
}

func topicKind() kind[topic] {
	return kind[topic]{
		section: "topics", noun: "topic", help: "Topics, as in quorate topic create", nameKey: "name", nameSchema: nameSchema(names.TopicBytesMax),
		keys: topicKeys(), read: readTopics, review: reviewTopic,
		fresh: func(name string) (topic, error) {
			if admin.IsSystemTopic(name) || names.IsLMQ(name) || strings.HasPrefix(name, admin.RetryPrefix) || strings.HasPrefix(name, admin.DeadLetterPrefix) {
				return admin.NewTopic(name), errors.New("brokers manage this topic themselves; remove the entry")
			}
			return admin.NewTopic(name), checkName(name, names.TopicBytesMax)
		},
		finish: func(t *topic, _ source) error {
			if liteExpiry(*t) > 0 && t.Attributes[metachange.TypeAttribute] != names.LiteMessageType {
				return errors.New("lite-expiry applies to the lite topics of a parent; add type: lite")
			}
			return nil
		},
		put: func(ctx context.Context, p *Plan, _ master, changes []metachange.TopicChange) error {
			if len(p.Risks) > 0 { // the operator has accepted them
				ctx = admin.HidingUnread(ctx)
			}
			return metachange.PutTopics(ctx, p.Admin, changes)
		},
	}
}

func topicKeys() []key[topic] {
	even := func(t topic) bool { return t.ReadQueueNums == t.WriteQueueNums && t.ReadQueueNums > 0 }
	uneven := func(t topic) bool { return !even(t) }
	queues := numberKey("queues", "Read and write queues in each replica group", 1, names.QueuesMax, func(t *topic) *int32 { return &t.ReadQueueNums }).when(even)
	setRead := queues.set
	queues.set = func(t *topic, text string) error {
		err := setRead(t, text)
		t.WriteQueueNums = t.ReadQueueNums
		return err
	}
	queues.get = func(t topic) string {
		if t.ReadQueueNums != t.WriteQueueNums {
			return fmt.Sprintf("%d read, %d write", t.ReadQueueNums, t.WriteQueueNums)
		}
		return strconv.Itoa(int(t.ReadQueueNums))
	}
	return []key[topic]{
		queues,
		numberKey("read-queues", "Read queues, if not as many as queues", 0, names.QueuesMax, func(t *topic) *int32 { return &t.ReadQueueNums }).when(uneven),
		numberKey("write-queues", "Write queues, if not as many as queues", 0, names.QueuesMax, func(t *topic) *int32 { return &t.WriteQueueNums }).when(uneven),
		{name: "perm", help: "Whether clients may read and write", schema: object{"enum": []string{"rw", "r", "w", noPerm}}, get: permOf, set: setPerm},
		boolKey("order", "Marks the topic as ordered", func(t *topic) *bool { return &t.Order }),
		attributeKey("type", "Message type", object{"enum": append(metachange.MessageTypes(), untyped)}, metachange.TypeAttribute, typeOf,
			func(text string) (string, error) {
				if strings.EqualFold(text, untyped) {
					return "", nil
				}
				return metachange.ParseType(text)
			}),
		attributeKey("lite-expiry", "Deletes a lite topic this long after its last message, such as 2h or 7d", object{"type": "string"}, names.LiteExpiry,
			liteExpiryText, positive(metachange.ParseLiteExpiry)),
		attributeKey("retention", "How long the archive keeps messages, such as 30d or 36h; needs tieredStoreUrl", object{"type": "string"},
			admin.RetentionAttribute, retentionText, positive(metachange.ParseRetention)),
		attributeKey("max-age", "Hides older messages from consumers, such as 1h or 7d; it frees no disk space", object{"type": "string"},
			hiding.MaxAgeAttribute, func(t topic) string { return admin.MaxAgeText(t.Attributes) }, positive(func(text string) (int64, error) {
				age, err := metachange.ParseMaxAge(text)
				return age.Milliseconds(), err
			})),
	}
}

// attributeKey is stored as an attribute. parse returns "" for the default.
func attributeKey(name, help string, schema object, attribute string, get func(topic) string, parse func(string) (string, error)) key[topic] {
	return key[topic]{name: name, help: help, schema: schema, get: get, set: func(t *topic, text string) error {
		value, err := parse(text)
		t.Attributes = withAttribute(t.Attributes, attribute, value)
		return err
	}}
}

func positive(parse func(string) (int64, error)) func(string) (string, error) {
	return func(text string) (string, error) {
		n, err := parse(text)
		if n <= 0 {
			return "", err
		}
		return strconv.FormatInt(n, 10), err
	}
}

func permOf(t topic) string {
	return cmp.Or(strings.ToLower(strings.TrimPrefix(metachange.PermText(t.Perm), "-")), noPerm)
}

func setPerm(t *topic, text string) (err error) {
	var bits int32
	if text != noPerm {
		bits, err = metachange.ParsePerm(text)
	}
	t.Perm = t.Perm&^(protocol.PermRead|protocol.PermWrite) | bits
	return err
}

func typeOf(t topic) string {
	return cmp.Or(strings.ToLower(t.Attributes[metachange.TypeAttribute]), untyped)
}

// liteExpiry is in minutes, and 0 for never.
func liteExpiry(t topic) int64 {
	if minutes, err := strconv.ParseInt(t.Attributes[names.LiteExpiry], 10, 64); err == nil && minutes > 0 {
		return minutes
	}
	return 0
}

func liteExpiryText(t topic) string {
	switch minutes := liteExpiry(t); {
	case minutes == 0:
		return "never"
	case minutes%60 == 0:
		return admin.FormatHours(minutes / 60)
	default:
		return fmt.Sprintf("%dm", minutes)
	}
}

func retentionText(t topic) string {
	if hours := admin.RetentionHours(t.Attributes); hours > 0 {
		return admin.FormatHours(hours)
	}
	return "default"
}

// readTopics leaves out the static topics, and lists them in the survey.
func readTopics(ctx context.Context, s *survey, m master) (map[string]topic, error) {
	table, err := s.Admin.UserTopicTable(ctx, m.addr, false)
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range table.TopicQueueMappingDetailMap {
		s.static[name] = true
		delete(table.TopicConfigTable, name)
	}
	return table.TopicConfigTable, err
}

func reviewTopic(ctx context.Context, p *Plan, e entry[topic], changes []metachange.TopicChange) error {
	switch {
	case p.static[e.name]:
		return invalid(errors.New("it is a static topic; remove the entry, and use quorate topic update and topic move"))
	case e.name == p.Name, e.name == p.Name+"_REPLY_TOPIC", p.isBroker(e.name):
		return invalid(errors.New("brokers manage this topic themselves; remove the entry"))
	}
	for _, c := range changes {
		if typeOf(c.After) == "mixed" && typeOf(c.Before) != "mixed" && !p.allowsMixed(ctx, c.Addr) {
			return invalid(fmt.Errorf("the broker at %s refuses the type mixed; set %s=true", c.Addr, mixedKey))
		}
		if c.Before.TopicName != "" {
			p.addRisks("topic "+e.name, topicRisks(c.Before, c.After)...)
		}
	}
	hours := admin.RetentionHours(e.value.Attributes)
	if admin.RetentionHours(changes[0].Before.Attributes) != hours && p.once(fmt.Sprint("retention ", hours, e.brokers)) {
		risks, notes := metachange.CheckRetention(ctx, p.Admin, changes, hours)
		p.Risks, p.Notes = append(p.Risks, risks...), append(p.Notes, notes...)
	}
	if !p.stored["topic "+e.name] && len(p.missed) == 0 && typeOf(e.value) != "lite" && e.value.WriteQueueNums <= e.value.ReadQueueNums {
		return nil // a new topic has no messages, and thousands of them would cost a request each
	}
	warnings, err := metachange.TopicWarnings(ctx, p.Admin, changes)
	p.Risks = append(p.Risks, warnings...)
	return err
}

// allowsMixed is true if the broker's configuration cannot be read. The broker then decides.
func (p *Plan) allowsMixed(ctx context.Context, addr string) bool {
	if s, set := p.files.settings[mixedKey]; set {
		return !strings.EqualFold(s.value, "false")
	}
	text, err := p.Admin.BrokerConfig(ctx, addr)
	return err != nil || admin.ParseConfig(text)[mixedKey] != "false"
}

// topicRisks are those that need no warning in a command, where the flag states the intention. In a file, a missing line can cause them.
func topicRisks(before, after topic) (risks []string) {
	lost := before.Perm &^ after.Perm
	if lost&protocol.PermRead != 0 || after.ReadQueueNums == 0 && before.ReadQueueNums > 0 {
		risks = append(risks, "consumers can no longer read it")
	}
	if lost&protocol.PermWrite != 0 || after.WriteQueueNums == 0 && before.WriteQueueNums > 0 {
		risks = append(risks, "it will refuse sends")
	}
	gained := after.Perm &^ before.Perm
	if gained&protocol.PermRead != 0 || before.ReadQueueNums == 0 && after.ReadQueueNums > 0 {
		risks = append(risks, "its reads are stopped, and consumers can read it again")
	}
	if gained&protocol.PermWrite != 0 || before.WriteQueueNums == 0 && after.WriteQueueNums > 0 {
		risks = append(risks, "its sends are stopped, and it accepts them again")
	}
	if before.Order && !after.Order {
		risks = append(risks, "without the order mark, scaling may reorder its messages")
	}
	if from, to := typeOf(before), typeOf(after); from != to {
		risks = append(risks, fmt.Sprintf("its type changes from %s to %s, which can refuse or reorder the messages of running clients", from, to))
	}
	if from, to := liteExpiry(before), liteExpiry(after); to > 0 && (from == 0 || to < from) {
		risks = append(risks, "lite topics that have been idle for "+liteExpiryText(after)+" are deleted with their messages")
	}
	if admin.LowersMaxAge(before.Attributes, after.Attributes) {
		risks = append(risks, "consumers skip the messages that are older than "+admin.MaxAgeText(after.Attributes))
	}
	return risks
}

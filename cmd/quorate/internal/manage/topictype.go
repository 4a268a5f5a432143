package manage

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/internal/names"
)

const (
	messageTypeAttribute = "message.type"
	liteExpiryMax        = 30 * 24 * time.Hour // as in RocketMQ
)

var messageTypes = []string{"normal", "fifo", "delay", "transaction", "priority", "lite", "mixed"}

// addTypeAttributes adds --type and --lite-expiry to the changes of --attributes.
func (c *topicChange) addTypeAttributes(create bool) error {
	if c.kind != "" {
		if !slices.Contains(messageTypes, strings.ToLower(c.kind)) {
			return cli.Usagef("invalid --type %q: use %s", c.kind, strings.Join(messageTypes, ", "))
		}
		if err := c.setAttribute("--type", messageTypeAttribute, strings.ToUpper(c.kind)); err != nil {
			return err
		}
	}
	if c.liteExpiry == "" {
		return nil
	}
	if (create || c.kind != "") && !strings.Contains(c.attributes, messageTypeAttribute+"="+names.LiteMessageType) {
		return cli.Usagef("--lite-expiry applies to the lite topics of a parent; add --type lite")
	}
	minutes := int64(-1)
	if c.liteExpiry != "never" {
		d, err := cli.ParseDuration(c.liteExpiry)
		if err != nil || d < time.Minute || d%time.Minute != 0 || d > liteExpiryMax {
			return cli.Usagef("invalid --lite-expiry %q: use whole minutes up to 30d, such as 90m or 7d; or never", c.liteExpiry)
		}
		minutes = int64(d / time.Minute)
	}
	return c.setAttribute("--lite-expiry", names.LiteExpiry, strconv.FormatInt(minutes, 10))
}

func (c *topicChange) setAttribute(flag, key, value string) error {
	if strings.Contains(c.attributes, key) {
		return cli.Usagef("%s and --attributes both change %s; give only one", flag, key)
	}
	c.attributes = strings.TrimPrefix(c.attributes+",+"+key+"="+value, ",")
	return nil
}

// attributesAfter predicts a topic's attributes after the change. The broker validates them.
func (c *topicChange) attributesAfter(before map[string]string) map[string]string {
	after := map[string]string{}
	maps.Copy(after, before)
	changes, _ := admin.ParseAttributeChanges(c.attributes) // the broker refuses a malformed list, which then changes nothing
	for signed, value := range changes {
		if key, added := strings.CutPrefix(signed, "+"); added {
			after[key] = value
		} else {
			delete(after, signed[1:])
		}
	}
	return after
}

// inheritType adopts another replica group's lite or priority type. Without it, the new queues would refuse lite messages or ignore
// priorities.
func (c *topicChange) inheritType(other map[string]string) {
	kind := other[messageTypeAttribute]
	if kind != names.LiteMessageType && kind != names.PriorityMessageType || strings.Contains(c.attributes, messageTypeAttribute) {
		return
	}
	for _, key := range []string{messageTypeAttribute, names.LiteExpiry} {
		if value := other[key]; value != "" && !strings.Contains(c.attributes, key) {
			c.attributes = strings.TrimPrefix(c.attributes+",+"+key+"="+value, ",")
		}
	}
}

package protocol

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/message/names"
)

// The kinds of resource that take a quota, and the name that gives each resource of a kind its own default.
const (
	QuotaTopic   = "Topic"
	QuotaGroup   = "Group"
	QuotaUser    = "User"
	QuotaDefault = "*"
)

const (
	quotaNameBytesMax = 255
	// quotaRateMax is beyond any broker, and exact as a JSON number in every language.
	quotaRateMax    = 1_000_000_000_000
	quotaStorageMax = 1 << 50
)

// Quota holds the limits of one resource at one broker. The first four are per second. 0 is no limit.
type Quota struct {
	Resource     string `json:"resource"` // KIND:NAME
	SendRate     int64  `json:"sendRate"`
	SendBytes    int64  `json:"sendBytes"`
	ReceiveRate  int64  `json:"receiveRate"`
	ReceiveBytes int64  `json:"receiveBytes"`

	StoredBytes int64 `json:"storedBytes,omitempty"`
	Topics      int64 `json:"topics,omitempty"`
	Queues      int64 `json:"queues,omitempty"`
}

// Rates returns q without its limits of storage.
func (q Quota) Rates() Quota {
	q.StoredBytes, q.Topics, q.Queues = 0, 0, 0
	return q
}

// Storage returns q without its limits of rates.
func (q Quota) Storage() Quota {
	return Quota{Resource: q.Resource, StoredBytes: q.StoredBytes, Topics: q.Topics, Queues: q.Queues}
}

// LimitsStorage reports whether q limits stored bytes, topics or queues.
func (q Quota) LimitsStorage() bool { return q.StoredBytes != 0 || q.Topics != 0 || q.Queues != 0 }

// Name returns the resource without its kind.
func (q Quota) Name() string {
	_, name, _ := strings.Cut(q.Resource, ":")
	return name
}

// Prefix returns "shop-" for Topic:shop-*. The default * is no prefix.
func (q Quota) Prefix() (prefix string, ok bool) {
	prefix, ok = strings.CutSuffix(q.Name(), QuotaDefault)
	return prefix, ok && prefix != ""
}

// Unlimited reports whether q has no limit.
func (q Quota) Unlimited() bool { return q == Quota{Resource: q.Resource} }

// Check validates the resource and its limits.
func (q Quota) Check() error {
	kind, name, _ := strings.Cut(q.Resource, ":")
	stem, isPrefix := q.Prefix()
	switch {
	case kind != QuotaTopic && kind != QuotaGroup && kind != QuotaUser || name == "":
		return fmt.Errorf("invalid quota resource %.300q: use Topic:NAME, Group:NAME or User:NAME, where NAME may be *", q.Resource)
	case strings.Contains(stem, QuotaDefault) || isPrefix && kind != QuotaTopic:
		return fmt.Errorf("invalid quota resource %.300q: this pattern is not supported; use a full name, * alone, or Topic:PREFIX*", q.Resource)
	case name != QuotaDefault && !validQuotaName(kind, stem):
		return fmt.Errorf("invalid quota resource %.300q: no %s can have this name", q.Resource, strings.ToLower(kind))
	case kind == QuotaGroup && (q.SendRate != 0 || q.SendBytes != 0):
		return fmt.Errorf("%s cannot have a send limit, because consumer groups only receive; limit the topic or the user", q.Resource)
	}
	for _, rate := range [...]int64{q.SendRate, q.SendBytes, q.ReceiveRate, q.ReceiveBytes} {
		if rate < 0 || rate > quotaRateMax {
			return fmt.Errorf("quota limit %d is outside the range 0 (no limit) to %d", rate, int64(quotaRateMax))
		}
	}
	return q.checkStorage(kind)
}

func (q Quota) checkStorage(kind string) error {
	switch _, isPrefix := q.Prefix(); {
	case min(q.StoredBytes, q.Topics, q.Queues) < 0 || max(q.StoredBytes, q.Topics, q.Queues) > quotaStorageMax:
		return fmt.Errorf("a limit of stored bytes, topics or queues must be from 0 (no limit) to %d", int64(quotaStorageMax))
	case isPrefix && !q.Rates().Unlimited():
		return fmt.Errorf("%s cannot have a rate, because it is a prefix; limit the rate of a topic or of the team's user", q.Resource)
	case kind != QuotaTopic && q.LimitsStorage():
		return fmt.Errorf("%s cannot limit stored bytes, topics or queues; use Topic:NAME or Topic:PREFIX*", q.Resource)
	case names.Owner(q.Name()) != q.Name() && q.LimitsStorage():
		return fmt.Errorf("%s cannot limit storage, because retries and dead letters are never refused; they count for the Topic:PREFIX* of their consumer group", q.Resource)
	case !isPrefix && q.Topics != 0:
		return fmt.Errorf("%s cannot limit the number of topics; use a prefix, such as Topic:shop-*", q.Resource)
	}
	return nil
}

func validQuotaName(kind, name string) bool {
	if len(name) > quotaNameBytesMax || !utf8.ValidString(name) || name != strings.TrimSpace(name) {
		return false
	}
	if kind == QuotaUser {
		return !strings.ContainsFunc(name, unicode.IsControl)
	}
	return !strings.ContainsFunc(name, func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("%|_-", r)
	})
}

// QuotaUsage counts the effects of one quota at one broker, since the quota was created or the broker started.
type QuotaUsage struct {
	DelayedMillis int64 `json:"delayedMillis"` // summed over requests
	Delayed       int64 `json:"delayed"`       // requests
	Refused       int64 `json:"refused"`       // requests, including dropped one-way sends

	// What the quota's topics use now, if it has such a limit. Topic:* has the greatest values of a single topic.
	UsedBytes  int64 `json:"usedBytes,omitempty"`
	UsedTopics int64 `json:"usedTopics,omitempty"`
	UsedQueues int64 `json:"usedQueues,omitempty"`
}

// QuotaList is the response body of QUORATE_LIST_QUOTAS and QUORATE_SET_QUOTA, and the content of the quota files.
type QuotaList struct {
	Quotas []Quota               `json:"quotas"`          // sorted by resource
	Usage  map[string]QuotaUsage `json:"usage,omitempty"` // by resource; absent where all counters are 0
}

// ListQuotasRequest is QUORATE_LIST_QUOTAS.
type ListQuotasRequest struct{}

func (*ListQuotasRequest) Code() RequestCode { return CodeQuorateListQuotas }

// SetQuotaRequest is QUORATE_SET_QUOTA. A nil limit stays as it is, and a quota that is left without limits is deleted.
// The response lists the resulting quota, with its usage.
type SetQuotaRequest struct {
	Resource     string `ext:"resource"`
	SendRate     *int64 `ext:"sendRate"`
	SendBytes    *int64 `ext:"sendBytes"`
	ReceiveRate  *int64 `ext:"receiveRate"`
	ReceiveBytes *int64 `ext:"receiveBytes"`
	StoredBytes  *int64 `ext:"storedBytes"`
	Topics       *int64 `ext:"topics"`
	Queues       *int64 `ext:"queues"`
	DryRun       *bool  `ext:"dryRun"` // only check that the change would be accepted
}

func (*SetQuotaRequest) Code() RequestCode { return CodeQuorateSetQuota }

// Apply returns q with the request's resource and limits.
func (r *SetQuotaRequest) Apply(q Quota) Quota {
	or := func(given *int64, old int64) int64 {
		if given != nil {
			return *given
		}
		return old
	}
	return Quota{
		Resource: r.Resource, SendRate: or(r.SendRate, q.SendRate), SendBytes: or(r.SendBytes, q.SendBytes),
		ReceiveRate: or(r.ReceiveRate, q.ReceiveRate), ReceiveBytes: or(r.ReceiveBytes, q.ReceiveBytes),
		StoredBytes: or(r.StoredBytes, q.StoredBytes), Topics: or(r.Topics, q.Topics), Queues: or(r.Queues, q.Queues),
	}
}

// DeleteQuotaRequest is QUORATE_DELETE_QUOTA. The response is a QuotaList with the deleted quota, or empty if there was none.
type DeleteQuotaRequest struct {
	Resource string `ext:"resource"`
	DryRun   *bool  `ext:"dryRun"` // only check that the change would be accepted
}

func (*DeleteQuotaRequest) Code() RequestCode { return CodeQuorateDeleteQuota }

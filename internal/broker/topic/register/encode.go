package register

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/protocol"
)

// part has the topics of one REGISTER_BROKER request and the summaries of the static ones, as JSON objects.
type part struct {
	topics, mappings []byte
	ext              protocol.ExtFields // further header fields
}

var noTopics = part{topics: []byte("{}"), mappings: []byte("{}")}

// body adds the data version, which differs between NameServers. It joins the text itself, because fastjson would parse the part again.
func (p part) body(version protocol.DataVersion) ([]byte, error) {
	versions, err := fastjson.Marshal(struct {
		Data    protocol.DataVersion `json:"dataVersion"`
		Mapping protocol.DataVersion `json:"mappingDataVersion"`
	}{Data: version})
	if err != nil {
		return nil, err
	}
	return slices.Concat(
		[]byte(`{"filterServerList":[],"topicConfigSerializeWrapper":`), versions[:len(versions)-1], []byte(`,"topicConfigTable":`), p.topics,
		[]byte(`,"topicQueueMappingDetailMap":{},"topicQueueMappingInfoMap":`), p.mappings, []byte("}}"),
	), nil
}

// encodedTable is the whole topic table after one change, with one permission of the broker.
type encodedTable struct {
	change     int64
	permission int32
	parts      []part
}

// wholeTable returns the current table and its parts. It encodes them once for all NameServers, periods and changes of role.
func (r *Registrar) wholeTable() (*topic.Snapshot, []part, error) {
	r.encoding.Lock()
	defer r.encoding.Unlock()
	s, permission := r.topics.Snapshot(), r.permission()
	if e := r.encoded; e == nil || e.change != s.Change || e.permission != permission {
		parts, err := r.split(permitted(s.Topics, permission))
		if err != nil {
			return nil, nil, err
		}
		r.encoded = &encodedTable{s.Change, permission, parts}
	}
	return s, r.encoded.parts, nil
}

// split encodes topics as registrations that fit a frame, and splitRegistrationSize if that is enabled.
func (r *Registrar) split(topics map[string]*topic.Config) (parts []part, _ error) {
	limit := protocol.RegisterTopicsMax
	if r.cfg.Split {
		limit = min(limit, max(r.cfg.SplitSize, 2)) // NameServers refuse a first registration of one topic
	}
	if len(topics) <= limit {
		p, err := encode(topics)
		if err == nil {
			return []part{p}, nil
		}
		if !errors.Is(err, fastjson.ErrTooLong) || len(topics) == 1 {
			return nil, fmt.Errorf("encode topics: %w", err)
		}
		limit = (len(topics) + 1) / 2
	}
	for names := range slices.Chunk(slices.Collect(maps.Keys(topics)), limit) {
		more, err := r.split(paging.Pick(topics, names))
		if err != nil {
			return nil, err
		}
		parts = append(parts, more...)
	}
	return parts, nil
}

func encode(topics map[string]*topic.Config) (p part, err error) {
	if len(topics) == 0 {
		return noTopics, nil
	}
	if p.mappings, err = fastjson.MarshalWithin(summaries(topics), paging.BodyBytesMax); err == nil {
		p.topics, err = fastjson.MarshalWithin(withoutMappings(topics), paging.BodyBytesMax-len(p.mappings))
	}
	return p, err
}

// permission returns the bits that the broker allows its topics.
func (r *Registrar) permission() int32 {
	if r.readOnly.Load() || r.closed.Load() {
		return r.allowed.Load() &^ topic.PermWrite
	}
	return r.allowed.Load()
}

// permitted limits topics to a permission.
func permitted(topics map[string]*topic.Config, permission int32) map[string]*topic.Config {
	const rw = topic.PermRead | topic.PermWrite
	if permission&rw == rw {
		return topics
	}
	out := make(map[string]*topic.Config, len(topics))
	for name, c := range topics {
		masked := *c
		masked.Perm &= permission
		out[name] = &masked
	}
	return out
}

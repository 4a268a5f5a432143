package backupformat

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
)

const (
	checksumBytes = 4
	// BlockBytes bounds a block, unless it is a single record.
	BlockBytes = 256 << 10

	// A key table has pages of entries, each followed by a checksum. An entry is a hash and the number of a block.
	entryBytes  = 8
	pageEntries = 1024
	pageBytes   = pageEntries*entryBytes + checksumBytes
	// tableEntries bounds a key table, which is sorted in memory.
	tableEntries = 1 << 20
)

var (
	order      = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// checksum includes the object's name, so that the content of another object does not pass.
func checksum(name string, data []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte(name), castagnoli), castagnoli, data)
}

// seal appends the checksum of data[from:].
func seal(name string, data []byte, from int) []byte {
	return order.AppendUint32(data, checksum(name, data[from:]))
}

func unseal(name string, sealed []byte) ([]byte, error) {
	end := len(sealed) - checksumBytes
	if end < 0 || order.Uint32(sealed[end:]) != checksum(name, sealed[:end]) {
		return nil, damaged(name, "its checksum does not match")
	}
	return sealed[:end], nil
}

// Directory describes the queues and blocks of one archived file.
type Directory struct {
	Topics []string // sorted
	// Queues are sorted by topic and id. They include every queue that ever had a message, so that files can be bisected.
	Queues []Queue
	Blocks []Block
}

// Queue is a queue's part of one file.
type Queue struct {
	Topic uint32 // index in Directory.Topics
	ID    int32
	// Start and End are the queue's ends when the file began and ended.
	Start, End int64
	// Its blocks are Directory.Blocks[Block:Block+Blocks].
	Block, Blocks uint32
}

// Block is consecutive records of one queue, as the CommitLog has them.
type Block struct {
	Queue uint32 // index in Directory.Queues
	// The bytes are at Position in the data object with this Class and Object.
	Class    uint8
	Codec    uint8 // 0: not compressed
	Object   uint16
	Position uint32
	Size     uint32
	Checksum uint32
	// Start is the queue offset of the first record, and End follows the last one.
	Start, End          int64
	FirstTime, LastTime int64
}

type directoryHead struct{ TopicBytes, Queues, Blocks uint32 }

// The encoded sizes.
var headBytes, queueBytes, blockBytes = binary.Size(directoryHead{}), binary.Size(Queue{}), binary.Size(Block{})

var errLayout = errors.New("its index is inconsistent")

// Find returns a queue and its blocks. A queue that had no message yet is the zero Queue.
func (d *Directory) Find(topic string, id int32) (Queue, []Block) {
	i, found := slices.BinarySearchFunc(d.Queues, id, func(q Queue, id int32) int {
		return cmp.Or(strings.Compare(d.Topics[q.Topic], topic), cmp.Compare(q.ID, id))
	})
	if !found {
		return Queue{}, nil
	}
	q := d.Queues[i]
	return q, d.Blocks[q.Block : q.Block+q.Blocks]
}

// TopicOf returns the topic of a block.
func (d *Directory) TopicOf(b Block) string { return d.Topics[d.Queues[b.Queue].Topic] }

func (d *Directory) appendTo(out []byte) (_ []byte, err error) {
	topics := []byte(strings.Join(d.Topics, "\x00"))
	for _, part := range []any{directoryHead{uint32(len(topics)), uint32(len(d.Queues)), uint32(len(d.Blocks))}, topics, d.Queues, d.Blocks} {
		if out, err = binary.Append(out, order, part); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func decodeDirectory(in []byte) (*Directory, error) {
	var head directoryHead
	if _, err := binary.Decode(in, order, &head); err != nil {
		return nil, errLayout
	}
	in = in[headBytes:]
	if int64(head.TopicBytes)+int64(head.Queues)*int64(queueBytes)+int64(head.Blocks)*int64(blockBytes) != int64(len(in)) {
		return nil, errLayout
	}
	d := &Directory{Topics: strings.Split(string(in[:head.TopicBytes]), "\x00"), Queues: make([]Queue, head.Queues), Blocks: make([]Block, head.Blocks)}
	in = in[head.TopicBytes:]
	_, queuesErr := binary.Decode(in, order, d.Queues)
	_, blocksErr := binary.Decode(in[len(d.Queues)*queueBytes:], order, d.Blocks)
	badQueue := func(q Queue) bool {
		return int64(q.Topic) >= int64(len(d.Topics)) || int64(q.Block)+int64(q.Blocks) > int64(head.Blocks)
	}
	badBlock := func(b Block) bool { return b.Queue >= head.Queues || b.Codec != 0 || b.Size > 1<<31-1 }
	if queuesErr != nil || blocksErr != nil || slices.ContainsFunc(d.Queues, badQueue) || slices.ContainsFunc(d.Blocks, badBlock) {
		return nil, errLayout
	}
	return d, nil
}

// Hash identifies a key, a tag or a CommitLog offset in the key tables.
type Hash uint32

// KeyHash is that of a unique key or one of a message's keys.
func KeyHash(topic, key []byte) Hash { return hashOf(topic, keyMark, key) }

// TagHash is that of a message's tag.
func TagHash(topic, tag []byte) Hash { return hashOf(topic, tagMark, tag) }

// OffsetHash is that of a record's CommitLog offset. Within a file of at most 2 GiB, no two are equal.
func OffsetHash(offset int64) Hash { return Hash(uint32(offset) * 0x9e3779b1) }

var keyMark, tagMark = []byte("#"), []byte("#T#")

func hashOf(topic, mark, text []byte) Hash {
	return Hash(crc32.Update(crc32.Update(crc32.Checksum(topic, castagnoli), castagnoli, mark), castagnoli, text))
}

// entry sorts by its hash.
type entry uint64

func newEntry(h Hash, block int) entry { return entry(h)<<32 | entry(uint32(block)) }

func (e entry) hash() Hash { return Hash(e >> 32) }

// Table describes a key table: the number of its entries, and the first hash of each page.
type Table struct {
	Entries int
	Fences  []Hash
}

func (t Table) size() int { return t.Entries*entryBytes + len(t.Fences)*checksumBytes }

// appendTable appends the pages of sorted entries.
func appendTable(name string, out []byte, entries []entry) ([]byte, Table) {
	t := Table{Entries: len(entries)}
	for page := range slices.Chunk(entries, pageEntries) {
		from := len(out)
		for _, e := range page {
			out = order.AppendUint64(out, uint64(e))
		}
		out, t.Fences = seal(name, out, from), append(t.Fences, page[0].hash())
	}
	return out, t
}

// eachEntry checks consecutive pages, and visits their entries.
func eachEntry(name string, pages []byte, visit func(h Hash, block int)) error {
	for sealed := range slices.Chunk(pages, pageBytes) {
		page, err := unseal(name, sealed)
		if err != nil {
			return err
		}
		for ; len(page) >= entryBytes; page = page[entryBytes:] {
			visit(Hash(order.Uint32(page)), int(order.Uint32(page[4:])))
		}
	}
	return nil
}

func appendFences(out []byte, tables []Table) []byte {
	for _, t := range tables {
		out = order.AppendUint32(out, uint32(t.Entries))
		for _, h := range t.Fences {
			out = order.AppendUint32(out, uint32(h))
		}
	}
	return out
}

func decodeFences(in []byte) (tables []Table, err error) {
	for len(in) > 0 {
		if len(in) < 4 || order.Uint32(in) > tableEntries {
			return nil, errLayout
		}
		t := Table{Entries: int(order.Uint32(in))}
		pages := (t.Entries + pageEntries - 1) / pageEntries
		if in = in[4:]; len(in) < 4*pages {
			return nil, errLayout
		}
		for range pages {
			t.Fences, in = append(t.Fences, Hash(order.Uint32(in))), in[4:]
		}
		tables = append(tables, t)
	}
	return tables, nil
}

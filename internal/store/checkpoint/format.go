package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// FileSize is the length of the checkpoint file: one page, of which RocketMQ uses 48 bytes.
const FileSize = 4096

/*
The file, big-endian. The first part is RocketMQ's StoreCheckpoint; the second is ours, which RocketMQ neither reads nor
changes. Both lie in the first 512 bytes, which a disk writes whole or not at all.

	  0 physic time i64 | 8 logics time i64 | 16 index time i64 | 24 master flushed i64 | 32 confirm i64 | 40 logics offset i64
	256 magic u32 | 260 version u32 | 264 dispatched i64 | 272 durable i64 | 280 indexed i64 | 288 boot u64
	296 copy of bytes 0..48 | 344 crc32 of 256..344 u32 | 348 flushedMagic or 0, u32

The copy tells whether RocketMQ wrote after us: then its part counts, and ours is void.
*/
const (
	javaSize   = 48
	atOwn      = 256
	atCopy     = 296
	atCRC      = 344
	ownMagic   = 0x51434B50 // "QCKP"
	ownVersion = 1

	// Checkpoint.FlushedReads follows the CRC, so that older releases accept the file. It is a whole word, which no flipped bit can set.
	atFlushed    = 348
	flushedMagic = 0x51464C55 // "QFLU"
)

// Java is what RocketMQ keeps in the file. Times are milliseconds since the Unix epoch; 0 is "never".
type Java struct {
	PhysicTime    int64 // store time of the last record known to be durable
	LogicsTime    int64 // of the last record whose queue unit is durable
	IndexTime     int64 // of the last key in a full, durable index file
	MasterFlushed int64
	Confirm       int64 // confirmed physical offset
	LogicsOffset  int64 // offset of the last record whose queue unit is durable (5.5)
}

// Checkpoint says up to where the store's files are durable and agree.
type Checkpoint struct {
	Java
	Dispatched int64  // queues cover the log up to here, durably; a record begins here or will
	Durable    int64  // the log is durable up to here
	Indexed    int64  // the key index covers the log up to here, durably
	Boot       uint64 // names the boot of the machine under which it was written; 0: unknown
	// FlushedReads means that the broker which wrote it let consumers read only flushed records.
	FlushedReads bool
}

// Source says whom to believe.
type Source int

// Sources of a checkpoint.
const (
	None    Source = iota // no file, or one never written
	Ours                  // every field holds
	Foreign               // RocketMQ wrote last: only the Java part holds
	Damaged               // believe nothing
)

// Encode returns the bytes of a file.
func Encode(c Checkpoint) []byte {
	b := make([]byte, FileSize)
	for i, v := range []int64{c.PhysicTime, c.LogicsTime, c.IndexTime, c.MasterFlushed, c.Confirm, c.LogicsOffset} {
		binary.BigEndian.PutUint64(b[8*i:], uint64(v))
	}
	own := b[atOwn:]
	binary.BigEndian.PutUint32(own, ownMagic)
	binary.BigEndian.PutUint32(own[4:], ownVersion)
	binary.BigEndian.PutUint64(own[8:], uint64(c.Dispatched))
	binary.BigEndian.PutUint64(own[16:], uint64(c.Durable))
	binary.BigEndian.PutUint64(own[24:], uint64(c.Indexed))
	binary.BigEndian.PutUint64(own[32:], c.Boot)
	copy(b[atCopy:], b[:javaSize])
	binary.BigEndian.PutUint32(b[atCRC:], crc32.ChecksumIEEE(b[atOwn:atCRC]))
	if c.FlushedReads {
		binary.BigEndian.PutUint32(b[atFlushed:], flushedMagic)
	}
	return b
}

// Decode reads the bytes of a file.
func Decode(b []byte) (c Checkpoint, source Source) {
	if len(b) < javaSize {
		return c, None
	}
	at := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[i:])) }
	java := Java{at(0), at(8), at(16), at(24), at(32), at(40)}
	if len(b) < atCRC+4 || binary.BigEndian.Uint32(b[atOwn:]) != ownMagic {
		if java == (Java{}) {
			return c, None
		}
		return Checkpoint{Java: java}, Foreign
	}
	if binary.BigEndian.Uint32(b[atCRC:]) != crc32.ChecksumIEEE(b[atOwn:atCRC]) ||
		binary.BigEndian.Uint32(b[atOwn+4:]) != ownVersion {
		return c, Damaged
	}
	if !slices.Equal(b[:javaSize], b[atCopy:atCopy+javaSize]) {
		return Checkpoint{Java: java}, Foreign
	}
	c = Checkpoint{
		Java: java, Dispatched: at(atOwn + 8), Durable: at(atOwn + 16), Indexed: at(atOwn + 24),
		Boot: uint64(at(atOwn + 32)), FlushedReads: len(b) >= atFlushed+4 && binary.BigEndian.Uint32(b[atFlushed:]) == flushedMagic,
	}
	if c.Dispatched < 0 || c.Durable < 0 || c.Indexed < 0 {
		return Checkpoint{}, Damaged
	}
	return c, Ours
}

/*
The queue ends, big-endian: a file of ours alone. It says how long each consume queue was at least, so that a queue that
lost files is noticed.

	magic u32 | version u32 | dispatched i64 | count u32
	count × (topic length u16 | topic | queue id i32 | first i64 | min i64 | end i64)
	crc32 u32
*/
const endsMagic = 0x51454E44 // "QEND"

// QueueEnd is what one queue was like: the first offset in its files, the first whose record the log had, and its end.
type QueueEnd struct {
	Topic           string
	ID              int32
	First, Min, End int64
	// Oldest is the CommitLog offset of the record at Min, and Last the end of the last record. Either is 0 if it is not known.
	Oldest, Last int64
}

// positionsBytes is the size of a queue's Oldest and Last. They follow all queues, and are left out if no queue has them.
const positionsBytes = 16

// ErrDamaged is what DecodeEnds returns for bytes that are not whole.
var ErrDamaged = errors.New("checkpoint: corrupt queue-ends file")

// EncodeEnds returns the bytes of a queue-ends file that holds for a checkpoint at dispatched or later. logBegin is up to
// where retention had gone.
func EncodeEnds(dispatched, logBegin int64, ends []QueueEnd) []byte {
	size := 32
	for _, e := range ends {
		size += 30 + len(e.Topic) + positionsBytes
	}
	b := binary.BigEndian.AppendUint32(make([]byte, 0, size), endsMagic)
	b = binary.BigEndian.AppendUint32(b, 2)
	b = binary.BigEndian.AppendUint64(b, uint64(dispatched))
	b = binary.BigEndian.AppendUint64(b, uint64(logBegin))
	b = binary.BigEndian.AppendUint32(b, uint32(len(ends)))
	for _, e := range ends {
		b = binary.BigEndian.AppendUint16(b, uint16(len(e.Topic)))
		b = append(b, e.Topic...)
		b = binary.BigEndian.AppendUint32(b, uint32(e.ID))
		b = binary.BigEndian.AppendUint64(b, uint64(e.First))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Min))
		b = binary.BigEndian.AppendUint64(b, uint64(e.End))
	}
	if slices.ContainsFunc(ends, func(e QueueEnd) bool { return e.Last != 0 }) {
		for _, e := range ends {
			b = binary.BigEndian.AppendUint64(b, uint64(e.Oldest))
			b = binary.BigEndian.AppendUint64(b, uint64(e.Last))
		}
	}
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// DecodeEnds is the inverse of EncodeEnds. Version 1 did not say logBegin, which is -1 then.
func DecodeEnds(b []byte) (dispatched, logBegin int64, ends []QueueEnd, err error) {
	if len(b) < 24 || binary.BigEndian.Uint32(b) != endsMagic || binary.BigEndian.Uint32(b[len(b)-4:]) != crc32.ChecksumIEEE(b[:len(b)-4]) {
		return 0, 0, nil, ErrDamaged
	}
	dispatched, logBegin = int64(binary.BigEndian.Uint64(b[8:])), -1
	version, head := binary.BigEndian.Uint32(b[4:]), b[16:len(b)-4]
	if version == 2 && len(head) >= 12 {
		logBegin, head = int64(binary.BigEndian.Uint64(head)), head[8:]
	} else if version != 1 {
		return 0, 0, nil, ErrDamaged
	}
	count := binary.BigEndian.Uint32(head)
	b = head[4:]
	ends, topic := slices.Grow(ends, int(min(int64(count), int64(len(b)/30)))), ""
	for range count {
		if len(b) < 2 {
			return 0, 0, nil, fmt.Errorf("%w: short", ErrDamaged)
		}
		n := int(binary.BigEndian.Uint16(b))
		if b = b[2:]; len(b) < n+28 {
			return 0, 0, nil, fmt.Errorf("%w: short", ErrDamaged)
		}
		if topic != string(b[:n]) { // the queues of a topic usually follow each other
			topic = string(b[:n])
		}
		ends = append(ends, QueueEnd{
			Topic: topic,
			ID:    int32(binary.BigEndian.Uint32(b[n:])),
			First: int64(binary.BigEndian.Uint64(b[n+4:])),
			Min:   int64(binary.BigEndian.Uint64(b[n+12:])),
			End:   int64(binary.BigEndian.Uint64(b[n+20:])),
		})
		b = b[n+28:]
	}
	if len(b) == len(ends)*positionsBytes {
		for i := range ends {
			ends[i].Oldest, ends[i].Last = int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:]))
			b = b[positionsBytes:]
		}
	}
	return dispatched, logBegin, ends, nil
}

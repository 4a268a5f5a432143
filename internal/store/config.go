package store

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/memlimit"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/store/commitlog"
	"github.com/quorate/quorate/internal/store/consumequeue"
	"github.com/quorate/quorate/internal/store/index"
)

// Config of a store; leaf fields carry RocketMQ's key.
type Config struct {
	RootDir              string `conf:"storePathRootDir,important"`
	CommitLogDir         string `conf:"storePathCommitLog,important"` // comma-separated; "": commitlog under RootDir
	CommitLogFileSize    int64  `conf:"mappedFileSizeCommitLog" bounds:"4096..2147483647"`
	ConsumeQueueFileSize int64  `conf:"mappedFileSizeConsumeQueue" bounds:"20..2147483647"`
	MaxMessageSize       int    `conf:"maxMessageSize" bounds:"1..1073741824"`

	// ReadOnlyCommitLogDirs are comma-separated directories that hold CommitLog files and receive no new ones.
	ReadOnlyCommitLogDirs string `conf:"readOnlyCommitLogStorePaths"`

	// ResultBytesMax bounds the records in the result of one Get or query. ResultsBytesMax bounds all results that are not
	// released yet; above it, large reads fail with ErrBusy. 0 means no limit.
	ResultBytesMax  int
	ResultsBytesMax int64

	SyncFlush          bool          // flushDiskType=SYNC_FLUSH
	FlushInterval      time.Duration `conf:"flushIntervalCommitLog,ms,important" bounds:"1..2147483647"`
	GroupCommitWait    time.Duration `conf:"groupCommitWaitMillis,ms" bounds:"0..10"`
	FlushQueueInterval time.Duration `conf:"flushIntervalConsumeQueue,ms" bounds:"1..2147483647"`
	CheckCRC           bool          `conf:"checkCRCOnRecover"`

	IndexEnable  bool  `conf:"messageIndexEnable,important"`
	IndexSlots   int   `conf:"maxHashSlotNum" bounds:"1..500000000"`
	IndexEntries int32 `conf:"maxIndexNum" bounds:"2..100000000"`
	IndexTags    bool  // tags are keys, too, as since RocketMQ 5.5
	QueryMax     int   // the most that one query returns, whatever is asked; the broker's own limit is lower and may change

	// ImportLMQs moves RocketMQ's queue files of LMQs into the LMQ index when the store opens. LMQsMax bounds the LMQs that
	// sends create; 0 means no limit.
	ImportLMQs bool  `conf:"-"`
	LMQsMax    int64 `conf:"-"`

	// DelayLevels are the delays of messageDelayLevel, level 1 first: the tags code of a delayed message is its time.
	DelayLevels []time.Duration

	// Read and Retention are what the store begins with; Limit and Retain change them. Whoever configures a store binds the
	// keys elsewhere.
	Read      ReadConfig      `conf:"-"`
	Retention RetentionConfig `conf:"-"`

	// HoldConfirmed leaves Confirmed at what the checkpoint covers when the store opens: a rule from outside (replication)
	// decides about the rest. Otherwise everything in the recovered log counts as confirmed, for one broker is alone.
	HoldConfirmed bool
	// RepairHoles makes Open accept missing or short CommitLog files before the last one, and list them in Damage. A peer must then
	// supply their records.
	RepairHoles bool
	// ContinueLog, unless nil, lets Open take from a peer what a crash may have cost the log. It returns the records and fillers of one
	// file that belong at the end, or none. Its error fails Open before anything is truncated.
	ContinueLog func(LogEnd) ([]byte, error)
	// ProvenLog, unless nil, lets Open compare the records whose checksums a crash has taken with a peer's; see commitlog.Witness.
	ProvenLog func(LogEnd) ([]byte, error)

	// CheckpointInterval and CheckpointBytes bound what a start after a kill reads again. For the key index, it can read
	// more; see keysCanWait.
	CheckpointInterval time.Duration
	CheckpointBytes    int64
	OpenFilesMax       int // files of log and queues kept open, two thirds of them of queues

	// Expiring is told which part of the log retention is about to remove; nil: nobody wants to know.
	Expiring func(from, to int64)
	// Releasing is asked before retention deletes the log below end, and may block briefly. If it returns false, the file stays
	// until the next run. Optional.
	Releasing func(ctx context.Context, end int64) bool
	// Release is Releasing with a reason, which RetentionBlocked reports. Both may use the space of Store.Reserve. Optional.
	Release func(ctx context.Context, end int64) error
	// Keep comes before both, and before the reserved space is freed for them. It is for waits that can be long, during which other
	// files would take that space. expired is false for a file that goes only because the disk is nearly full. Optional.
	Keep func(ctx context.Context, end int64, expired bool) error
	// Recovering is told while the store opens how many bytes of the log were read again, and of how many at most; nil: nobody
	// wants to know.
	Recovering func(done, most int64)

	Now func() time.Time
	// Boot names the boot of the machine, 0 when unknown: a kill under the same boot has lost nothing that was written.
	Boot uint64
	// FlushedReads states that Confirmed covers only flushed records. The next start reports it in its Recovery.
	FlushedReads bool
	// FS is where the store lives; nil is the machine's file system, with a lock against other processes.
	FS vfs.FS
}

// ReadConfig bounds what one Get returns.
type ReadConfig struct {
	MemoryBytesMax int   `conf:"maxTransferBytesOnMessageInMemory,important" bounds:"1..2147483647" written:"Fixed"`
	MemoryCountMax int   `conf:"maxTransferCountOnMessageInMemory,important" bounds:"1..2147483647" written:"Fixed"`
	DiskBytesMax   int   `conf:"maxTransferBytesOnMessageInDisk,important" bounds:"1..2147483647" written:"Fixed"`
	DiskCountMax   int   `conf:"maxTransferCountOnMessageInDisk,important" bounds:"1..2147483647" written:"Fixed"`
	MemoryRatio    int   `conf:"accessMessageInMemoryMaxRatio,important" bounds:"0..100"` // percent of the machine's memory
	ScanBytesMax   int   `conf:"maxFilterMessageSize" bounds:"20..2147483647"`            // of consume queue, per Get
	PhysicalMemory int64 // of the machine or its cgroup, in bytes
	// Fixed says that the operator has written a maxTransfer key. All four then also bound GetWide.
	Fixed bool
}

// Transfer returns the limits of one result. A wide one keeps only the size limit for messages in memory.
func (r *ReadConfig) Transfer(inMemory, wide bool) (countMax, bytesMax int) {
	switch {
	case wide && !r.Fixed:
		return math.MaxInt, r.MemoryBytesMax
	case inMemory:
		return r.MemoryCountMax, r.MemoryBytesMax
	}
	return r.DiskCountMax, r.DiskBytesMax
}

// Forced says which unexpired files a nearly full disk deletes.
type Forced string

// The values of cleanFileForciblyEnable. RocketMQ has only the last two, and reads the first as false.
const (
	ForceConsumed Forced = "consumed" // those that hold nothing unread, which Config.Keep decides
	ForceAll      Forced = "true"
	ForceNone     Forced = "false"
)

// RetentionConfig says when old data goes and when writes stop. Ratios are percent of the disk.
type RetentionConfig struct {
	DeleteWhen       string        `conf:"deleteWhen,important"`
	ReservedHours    int           `conf:"fileReservedTime,important" bounds:"0..2000000"`
	Interval         time.Duration `conf:"cleanResourceInterval,ms" bounds:"100..2147483647"`
	DeleteInterval   time.Duration `conf:"deleteCommitLogFilesInterval,ms" bounds:"0..2147483647"`
	DeleteBatchMax   int           `conf:"deleteFileBatchMax,important" bounds:"1..2147483647"`
	DiskMaxUsedRatio int           `conf:"diskMaxUsedSpaceRatio" bounds:"10..95"`
	CleanForcibly    Forced        `conf:"cleanFileForciblyEnable,important" enum:"consumed|true|false"`
	ForceRatio       int           `conf:"diskSpaceCleanForciblyRatio" bounds:"10..99"`
	WarnRatio        int           `conf:"diskSpaceWarningLevelRatio" bounds:"10..100"`
}

// DefaultConfig is RocketMQ's where it has the key.
func DefaultConfig() Config {
	log, queues, keys := commitlog.DefaultConfig(), consumequeue.DefaultConfig(), index.DefaultConfig()
	home, err := os.UserHomeDir()
	if err != nil {
		home = "."
	}
	return Config{
		RootDir:           path.Join(home, "store"),
		CommitLogFileSize: log.FileSize, ConsumeQueueFileSize: queues.FileSize, MaxMessageSize: log.MaxMessageSize,
		FlushInterval: log.FlushInterval, GroupCommitWait: log.GroupCommitWait, FlushQueueInterval: time.Second, CheckCRC: true,
		IndexEnable: true, IndexSlots: keys.Slots, IndexEntries: keys.Entries, IndexTags: true, QueryMax: 65536,
		DelayLevels: []time.Duration{
			time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 3 * time.Minute,
			4 * time.Minute, 5 * time.Minute, 6 * time.Minute, 7 * time.Minute, 8 * time.Minute, 9 * time.Minute, 10 * time.Minute,
			20 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour,
		},
		Read: ReadConfig{
			MemoryBytesMax: 256 << 10, MemoryCountMax: 32, DiskBytesMax: 64 << 10, DiskCountMax: 8,
			MemoryRatio: 40, ScanBytesMax: 16000, PhysicalMemory: memlimit.Bytes(),
		},
		Retention: RetentionConfig{
			DeleteWhen: "04", ReservedHours: 72, Interval: 10 * time.Second, DeleteInterval: 100 * time.Millisecond,
			DeleteBatchMax: 10, DiskMaxUsedRatio: 75, CleanForcibly: ForceConsumed, ForceRatio: 85, WarnRatio: 90,
		},
		CheckpointInterval: 5 * time.Second, CheckpointBytes: 48 << 20, OpenFilesMax: queues.OpenFilesMax * 3 / 2,
		Now: time.Now, Boot: machineBoot(),
	}
}

// Validate checks each field and their relations.
func (c Config) Validate() error {
	if c.RootDir == "" {
		return errors.New("storePathRootDir is empty")
	}
	if c.Now == nil {
		return errors.New("store: no clock")
	}
	if c.FlushQueueInterval <= 0 || c.CheckpointInterval <= 0 || c.CheckpointBytes <= 0 {
		return errors.New("flushIntervalConsumeQueue, CheckpointInterval and CheckpointBytes must be above 0")
	}
	if c.QueryMax < 1 {
		return fmt.Errorf("query limit %d is below 1", c.QueryMax)
	}
	r := c.Read
	if min(r.MemoryBytesMax, r.MemoryCountMax, r.DiskBytesMax, r.DiskCountMax, r.ScanBytesMax) < 1 || r.MemoryRatio < 0 || r.MemoryRatio > 100 {
		return errors.New("store: read limits must be above 0, accessMessageInMemoryMaxRatio within 0..100")
	}
	if err := c.logConfig().Validate(); err != nil {
		return err
	}
	if err := c.queueConfig(vfs.OS()).Validate(); err != nil {
		return err
	}
	if err := c.indexConfig(vfs.OS()).Validate(); err != nil {
		return err
	}
	return c.Retention.Validate()
}

// Validate checks each field and their relations.
func (r RetentionConfig) Validate() error {
	if _, err := parseHours(r.DeleteWhen); err != nil {
		return err
	}
	switch {
	case r.ReservedHours < 0 || r.Interval <= 0 || r.DeleteInterval < 0 || r.DeleteBatchMax < 1:
		return errors.New("fileReservedTime, cleanResourceInterval, deleteCommitLogFilesInterval, deleteFileBatchMax: out of range")
	case min(r.DiskMaxUsedRatio, r.ForceRatio, r.WarnRatio) < 1 || max(r.DiskMaxUsedRatio, r.ForceRatio, r.WarnRatio) > 100:
		return fmt.Errorf("diskMaxUsedSpaceRatio=%d, diskSpaceCleanForciblyRatio=%d, diskSpaceWarningLevelRatio=%d: each must be within 1..100",
			r.DiskMaxUsedRatio, r.ForceRatio, r.WarnRatio)
	}
	return nil
}

// parseHours reads deleteWhen: hours of the day, separated by ";", or "never".
func parseHours(s string) ([]int, error) {
	if s == "never" {
		return nil, nil
	}
	var hours []int
	for part := range strings.SplitSeq(s, ";") {
		h, err := strconv.Atoi(strings.TrimSpace(part))
		if err != nil || h < 0 || h > 23 {
			return nil, fmt.Errorf("deleteWhen: %q is not an hour of the day, 00..23", part)
		}
		hours = append(hours, h)
	}
	return hours, nil
}

func (c Config) path(name string) string { return path.Join(c.RootDir, name) }

func (c Config) logConfig() commitlog.Config {
	log := commitlog.DefaultConfig()
	log.Dir = c.CommitLogDir
	if log.Dir == "" {
		log.Dir = c.path("commitlog")
	}
	log.FileSize, log.MaxMessageSize = c.CommitLogFileSize, c.MaxMessageSize
	log.ZeroAhead = min(log.ZeroAhead, c.CommitLogFileSize)
	log.OpenFilesMax = c.OpenFilesMax / 3
	log.FlushInterval, log.SyncFlush, log.Now = c.FlushInterval, c.SyncFlush, c.Now
	log.GroupCommitWait = c.GroupCommitWait
	return log
}

func (c Config) queueConfig(fsys vfs.FS) consumequeue.Config {
	queues := consumequeue.DefaultConfig()
	queues.FS, queues.Dir, queues.OpenFilesMax = fsys, c.path("consumequeue"), c.OpenFilesMax-c.OpenFilesMax/3
	queues.SumsDir = c.path(queueSumsDir)
	// Whole units, as RocketMQ rounds it.
	queues.FileSize = (c.ConsumeQueueFileSize + consumequeue.UnitSize - 1) / consumequeue.UnitSize * consumequeue.UnitSize
	return queues
}

func (c Config) indexConfig(fsys vfs.FS) index.Config {
	keys := index.DefaultConfig()
	keys.FS, keys.Dir, keys.Slots, keys.Entries, keys.Now = fsys, c.path("index"), c.IndexSlots, c.IndexEntries, c.Now
	return keys
}

// machineBoot reads the boot id of the kernel.
func machineBoot() uint64 {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return 0
	}
	raw, err := hex.DecodeString(strings.ReplaceAll(strings.TrimSpace(string(b)), "-", ""))
	if err != nil {
		return 0
	}
	boot := uint64(0)
	for _, c := range raw[:min(len(raw), 8)] {
		boot = boot<<8 | uint64(c)
	}
	return boot
}

package backupformat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

const (
	// CatalogName is the snapshot of the catalog in a store's config directory.
	CatalogName = "tier.json"
	// FilesMax keeps the compressed catalog within a remoting frame.
	FilesMax = 200_000
	// ClassesMax bounds the retention classes of one file.
	ClassesMax = 8

	catalogVersion = 1
	// sectionBytesMax bounds what is allocated to read a part of an index.
	sectionBytesMax = 256 << 20
	// objectsMax exceeds the objects of the largest CommitLog file.
	objectsMax = 1 << 16
)

// Catalog lists the archive of one log. It is the result of the Changes in that log, and is never modified once it is shared.
type Catalog struct {
	Version int `json:"version"`
	// ID is random, and empty until a master has written the first Change.
	ID string `json:"id"`
	// Generation rises with each restore.
	Generation int64 `json:"generation"`
	// RestoredFrom names the manifest of the last restore.
	RestoredFrom string `json:"restoredFrom,omitempty"`
	// RestoredEnd is the CommitLog offset up to which that restore has brought the log back.
	RestoredEnd int64 `json:"restoredEnd,omitempty"`
	// RestoredDiverged is how many bytes before RestoredEnd the replaced log did not have.
	RestoredDiverged int64 `json:"restoredDiverged,omitempty"`
	// Unrecorded means that no Change has that restore yet.
	Unrecorded bool `json:"unrecorded,omitempty"`
	// Drill marks a store that was restored for a drill. No broker writes to the bucket from it.
	Drill bool `json:"drill,omitempty"`
	// Broker is the brokerName below which the objects were written, if a master has recorded it.
	Broker string `json:"broker,omitempty"`
	// KeepUntil, in Unix milliseconds, protects the objects of earlier writers, which may hold messages that this log lacks.
	KeepUntil int64 `json:"keepUntil,omitempty"`

	// Seq is that of the last Change, and Through the CommitLog offset after its record.
	Seq     int64 `json:"seq"`
	Through int64 `json:"through"`
	// Incomplete means that a Change was missed.
	Incomplete bool `json:"incomplete,omitempty"`

	// Archived is the CommitLog offset below which no file waits for the archive.
	Archived int64            `json:"archived"`
	Files    []File           `json:"files"` // by Begin
	Topics   map[string]Topic `json:"topics"`
}

// DefaultHours in Topic.Hours records that an operator chose tieredStoreFileReservedTime.
const DefaultHours = -1

// Topic is what the catalog knows about a topic.
type Topic struct {
	// Hours is its retention, or 0 if none is recorded. Since is the CommitLog offset of that Change.
	Hours int64 `json:"hours,omitempty"`
	Since int64 `json:"since,omitempty"`
	// Floor is a CommitLog offset. The topic's messages in the files that end by it have expired or were deleted.
	Floor int64 `json:"floor,omitempty"`
}

// File is the archive of one CommitLog file.
type File struct {
	Begin int64  `json:"begin"`
	End   int64  `json:"end"`
	Name  string `json:"name"`
	// FirstTime and LastTime bound the store times of its messages.
	FirstTime int64 `json:"firstTime"`
	LastTime  int64 `json:"lastTime"`
	// The index object holds the fences, then the directory.
	FenceBytes     int64 `json:"fenceBytes"`
	DirectoryBytes int64 `json:"directoryBytes"`
	// KeyObjects counts the key tables and the LMQ tables after them, and KeyBytes is their size.
	KeyObjects int   `json:"keyObjects"`
	KeyBytes   int64 `json:"keyBytes"`
	// Classes are those that are not dropped yet.
	Classes []Class `json:"classes"`
	// Lost has the last part of the name of each object that an operator has given up. The sizes above leave those out.
	Lost []string `json:"lost,omitempty"`
}

// Class is the data objects of the topics that had a similar retention when their file was archived.
type Class struct {
	ID      uint8 `json:"id"`
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
	// Witness is one of its topics. While that has not expired, the class is needed, and nobody has to read the directory to know.
	Witness string `json:"witness"`
}

// Change is the body of a record in the catalog's topic. Applying it again changes nothing.
type Change struct {
	ID  string `json:"id"`
	Seq int64  `json:"seq"` // 1 starts a catalog

	// Archived, KeepUntil and Floors only raise the catalog's values.
	Archived  int64            `json:"archived,omitempty"`
	KeepUntil int64            `json:"keepUntil,omitempty"`
	Floors    map[string]int64 `json:"floors,omitempty"`
	Hours     map[string]int64 `json:"hours,omitempty"`
	Broker    string           `json:"broker,omitempty"`
	// File replaces the one with its Begin. Without classes, it only removes that.
	File *File `json:"file,omitempty"`
	// Restore lets a replica that has only replayed the log continue a restored group's backup.
	Restore *Restoration `json:"restore,omitempty"`
}

// Restoration has the fields of a Catalog that a restore sets.
type Restoration struct {
	Generation int64  `json:"generation"`
	From       string `json:"from,omitempty"`
	End        int64  `json:"end"`
	Diverged   int64  `json:"diverged,omitempty"`
}

// Restoration describes the last restore.
func (c *Catalog) Restoration() Restoration {
	return Restoration{c.Generation, c.RestoredFrom, c.RestoredEnd, c.RestoredDiverged}
}

// Clone returns a copy that Apply may modify.
func (c *Catalog) Clone() *Catalog {
	next := *c
	next.Version, next.Files, next.Topics = catalogVersion, slices.Clone(c.Files), map[string]Topic{}
	maps.Copy(next.Topics, c.Topics)
	return &next
}

// Apply makes the change whose record ends at a CommitLog offset.
func (c *Catalog) Apply(change Change, end int64) {
	if change.Seq == 1 || change.ID != c.ID {
		*c = Catalog{Version: catalogVersion, ID: change.ID, Generation: 1, Topics: map[string]Topic{}}
	}
	c.Incomplete = c.Incomplete || change.Seq > c.Seq+1
	c.Seq, c.Through, c.Broker = change.Seq, end, cmp.Or(change.Broker, c.Broker)
	c.Archived, c.KeepUntil = max(c.Archived, change.Archived), max(c.KeepUntil, change.KeepUntil)
	if r := change.Restore; r != nil && r.Generation >= c.Generation && !c.Drill {
		c.Generation, c.RestoredFrom, c.RestoredEnd, c.RestoredDiverged, c.Unrecorded = r.Generation, r.From, r.End, r.Diverged, false
	}
	for name, floor := range change.Floors {
		t := c.Topics[name]
		t.Floor = max(t.Floor, floor)
		c.Topics[name] = t
	}
	for name, hours := range change.Hours {
		t := c.Topics[name]
		t.Hours, t.Since = hours, end
		c.Topics[name] = t
	}
	if change.File != nil {
		c.put(*change.File)
	}
	if change.File != nil || change.Hours != nil { // floors precede the file that they apply to
		maps.DeleteFunc(c.Topics, func(_ string, t Topic) bool {
			return t.Hours == 0 && (len(c.Files) == 0 || t.Floor <= c.Files[0].Begin)
		})
	}
}

func (c *Catalog) put(f File) {
	i, found := slices.BinarySearchFunc(c.Files, f.Begin, func(f File, begin int64) int { return cmp.Compare(f.Begin, begin) })
	if found {
		c.Files = slices.Delete(c.Files, i, i+1)
	}
	if len(f.Classes) > 0 {
		c.Files = slices.Insert(c.Files, i, f)
	}
}

// Truncate forgets the archive of the CommitLog from an offset on, whose files have a size. What was dropped stays dropped, because
// its objects may be deleted.
func (c *Catalog) Truncate(at, fileSize int64) {
	whole := at / fileSize * fileSize
	c.Through, c.Archived, c.Files = min(c.Through, at), min(c.Archived, whole), c.Files[:len(c.Files)-len(c.After(whole))]
	for name, t := range c.Topics {
		t.Floor, t.Since = min(t.Floor, whole), min(t.Since, at)
		c.Topics[name] = t
	}
}

// After returns the files that end after a CommitLog offset.
func (c *Catalog) After(offset int64) []File {
	i, _ := slices.BinarySearchFunc(c.Files, offset+1, func(f File, end int64) int { return cmp.Compare(f.End, end) })
	return c.Files[i:]
}

// At returns the file that covers a CommitLog offset, or nil.
func (c *Catalog) At(offset int64) *File {
	if files := c.After(offset); len(files) > 0 && files[0].Begin <= offset {
		return &files[0]
	}
	return nil
}

// Lists reports whether an object below ArchiveDir belongs to one of the files.
func (c *Catalog) Lists(object string) (f *File, listed bool) {
	begin, _ := parseFileName(object)
	if f = c.At(begin); f == nil {
		return nil, false
	}
	return f, slices.Contains(f.Objects(), object)
}

// Has reports whether a class is not dropped.
func (f *File) Has(class uint8) bool {
	return slices.ContainsFunc(f.Classes, func(c Class) bool { return c.ID == class })
}

// Holds reports whether a block is neither dropped nor given up.
func (f *File) Holds(b Block) bool {
	return f.Has(b.Class) && (len(f.Lost) == 0 || !f.gaveUp(f.dataName(b.Class, int(b.Object))))
}

// LostTables counts the tables of keys and LMQs that were given up.
func (f *File) LostTables() (n int) {
	for table := range f.KeyObjects {
		if f.gaveUp(f.keysName(table)) {
			n++
		}
	}
	return n
}

func (f *File) gaveUp(object string) bool { return slices.Contains(f.Lost, path.Base(object)) }

func (f *File) indexName() string { return ArchiveDir + f.Name + "/index" }

func (f *File) keysName(n int) string { return ArchiveDir + f.Name + "/keys-" + strconv.Itoa(n) }

func (f *File) dataName(class uint8, n int) string {
	return ArchiveDir + f.Name + "/data-" + strconv.Itoa(int(class)) + "-" + strconv.Itoa(n)
}

// Objects returns the names of the file's objects.
func (f *File) Objects() []string {
	names := []string{f.indexName()}
	for n := range f.KeyObjects {
		names = append(names, f.keysName(n))
	}
	for _, c := range f.Classes {
		for n := range c.Objects {
			names = append(names, f.dataName(c.ID, n))
		}
	}
	return slices.DeleteFunc(names, f.gaveUp)
}

// Size returns the number and size of the file's objects.
func (f *File) Size() (objects, bytes int64) {
	objects, bytes = 1+int64(f.KeyObjects), f.FenceBytes+f.DirectoryBytes+f.KeyBytes
	for _, c := range f.Classes {
		objects, bytes = objects+int64(c.Objects), bytes+c.Bytes
	}
	if len(f.Lost) > 0 {
		objects = int64(len(f.Objects()))
	}
	return objects, bytes
}

// check refuses what would become a wrong name or too large an allocation.
func (f *File) check() error {
	writer, rest, _ := strings.Cut(f.Name, "/")
	switch {
	case len(f.Classes) == 0:
		return nil
	case !Writer(writer).valid() || rest == "" || strings.Trim(rest, "0123456789-") != "" || f.Begin < 0 || f.End <= f.Begin:
		return fmt.Errorf("invalid archived file %.100q from offset %d to %d", f.Name, f.Begin, f.End)
	case min(f.FenceBytes, f.DirectoryBytes) < 0 || max(f.FenceBytes, f.DirectoryBytes) > sectionBytesMax, f.KeyObjects > objectsMax,
		len(f.Classes) > ClassesMax, slices.ContainsFunc(f.Classes, func(c Class) bool { return c.Objects > objectsMax }):
		return fmt.Errorf("archived file %s has invalid sizes", f.Name)
	}
	return nil
}

func (c *Catalog) check() error {
	if c.Version != catalogVersion {
		return fmt.Errorf("catalog has version %d, and this release reads version %d", c.Version, catalogVersion)
	}
	if c.Generation < 0 || len(strconv.FormatInt(c.Generation, 10)) >= generationDigits {
		return fmt.Errorf("catalog has the invalid generation %d", c.Generation)
	}
	for i := range c.Files {
		if err := c.Files[i].check(); err != nil {
			return err
		}
		if len(c.Files[i].Classes) == 0 || i > 0 && c.Files[i].Begin < c.Files[i-1].End {
			return fmt.Errorf("archived file %.100q is empty or out of order", c.Files[i].Name)
		}
	}
	return nil
}

// DecodeCatalog parses and checks a snapshot.
func DecodeCatalog(content []byte) (*Catalog, error) {
	c := &Catalog{}
	if err := json.Unmarshal(content, c); err != nil {
		return nil, err
	}
	return c, c.check()
}

// DecodeChange parses and checks the body of a record.
func DecodeChange(body []byte) (c Change, err error) {
	switch err = json.Unmarshal(body, &c); {
	case err != nil:
		return c, err
	case c.ID == "" || c.Seq < 1:
		return c, fmt.Errorf("change %d of catalog %.40q is invalid", c.Seq, c.ID)
	case c.File != nil:
		return c, c.File.check()
	}
	return c, nil
}

package damage

import (
	"io"
	"testing"
)

func TestListKeepsEachSpotOnceUpToItsLimit(t *testing.T) {
	l := NewList()
	first := Spot{Begin: 0, End: 1}
	if !l.Note(first, io.ErrUnexpectedEOF) || l.Note(first, io.EOF) || len(l.Noted()) != 1 {
		t.Fatalf("after two notes of one spot: %v", l.Entries())
	}
	for i := range int64(SpotsMax) {
		l.Note(Spot{Begin: i, End: i + 1, Topic: "T"}, io.EOF)
	}
	if n := len(l.Entries()); n != SpotsMax {
		t.Fatalf("the list has %d entries", n)
	}
	l.Clear(first)
	if got := l.Entries(); len(got) != SpotsMax-1 || got[0].InLog() {
		t.Errorf("after Clear: %d entries, beginning with %v", len(got), got[0])
	}
}

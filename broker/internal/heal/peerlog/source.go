package peerlog

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// Source is a member's log for a broker whose store is not open. It includes the unconfirmed records, because a restarted member confirms
// nothing after its checkpoint while its group is incomplete. An epoch has one writer, so equal epochs vouch for those too.
// It implements store.Peer.
type Source struct {
	Addr string

	client   *remoting.Client
	epochs   string // as the member reports them
	history  ha.History
	unproven int64 // see protocol.ReadLogResponse
}

// OpenSource reads the epochs of the member at addr, which must have this log identity and file size.
func OpenSource(ctx context.Context, client *remoting.Client, addr, identity string, fileBytes int64) (*Source, error) {
	s := &Source{Addr: addr, client: client}
	h, _, err := s.request(ctx, 0, 0)
	if err != nil {
		return nil, err
	}
	if h.LogID != identity || h.FileBytes != fileBytes {
		return nil, ErrForeign
	}
	if s.history, err = decodeEpochs(h.Epochs); err != nil {
		return nil, fmt.Errorf("invalid epochs in the response: %w", err)
	}
	s.epochs, s.unproven = h.Epochs, h.Unproven
	return s, nil
}

func (s *Source) request(ctx context.Context, from int64, bytesMax int32) (h protocol.ReadLogResponse, units []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	units, err = remoting.InvokeTyped(ctx, s.client, s.Addr, &protocol.ReadLogRequest{From: from, BytesMax: bytesMax, Unconfirmed: new(true)}, nil, &h)
	return h, units, err
}

// read returns no bytes at the end of the member's log.
func (s *Source) read(ctx context.Context, offset int64, bytesMax int32) ([]byte, error) {
	h, units, err := s.request(ctx, offset, bytesMax)
	switch {
	case err != nil:
		return nil, err
	case h.Epochs != s.epochs:
		return nil, errors.New("its epochs have changed during the repair")
	case h.Damage != "":
		return nil, fmt.Errorf("its copy of offset %d is damaged too: %.300s", offset, h.Damage)
	case len(units) < message.BlankSize && offset < h.End:
		return nil, fmt.Errorf("it cannot read offset %d of its log [%d, %d)", offset, h.Begin, h.End)
	}
	return units, nil
}

// History returns the member's epochs.
func (s *Source) History() ha.History { return s.history }

// Record returns nil only for a filler and beyond the member's log. Mend would take any other record that the member lacks for a filler.
func (s *Source) Record(ctx context.Context, offset int64) ([]byte, error) {
	units, err := s.read(ctx, offset, 1)
	size, magic := message.RecordHead(units)
	if len(units) == 0 || magic == message.MagicBlank {
		return nil, err
	}
	return units[:min(max(int(size), 0), len(units))], nil
}

// Continuation returns the next records of the log that has the epochs own and ends at offset, or none. A member that has seen a later
// epoch has none: another master has taken over, and this log's next epoch could otherwise begin where that one's did.
func (s *Source) Continuation(ctx context.Context, own ha.History, offset int64) ([]byte, error) {
	if s.history.Last() > own.Last() {
		return nil, nil
	}
	return s.shared(ctx, own, offset)
}

// Proven returns the records from offset on of the log that has the epochs own, or none. A member that has recovered them from a
// crash itself has none, because its damage would otherwise spread.
func (s *Source) Proven(ctx context.Context, own ha.History, offset int64) ([]byte, error) {
	if offset < s.unproven {
		return nil, nil
	}
	return s.shared(ctx, own, offset)
}

// shared reads the part of the member's log that belongs to the epochs own too.
func (s *Source) shared(ctx context.Context, own ha.History, offset int64) ([]byte, error) {
	shared, related := own.ConsistentPoint(math.MaxInt64, s.history, math.MaxInt64)
	if !related || offset >= shared {
		return nil, nil
	}
	units, err := s.read(ctx, offset, protocol.ReadLogBytesMax)
	return units[:min(int64(len(units)), shared-offset)], err
}

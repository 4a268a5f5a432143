// Package openports records the unprotected ports of a process, for the startup log and for doctor.
package openports

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// List holds the unprotected ports that other hosts can reach. The zero value is empty. Safe for concurrent use.
type List struct {
	mu    sync.Mutex
	ports []protocol.OpenPort
}

// Add logs that addr is unprotected. A loopback address is no warning, and is not listed.
func (l *List) Add(ctx context.Context, logger *slog.Logger, addr net.Addr, port protocol.OpenPort) {
	port.Listen = addr.String()
	level := slog.LevelInfo
	if !Loopback(addr) {
		level = slog.LevelWarn
		l.mu.Lock()
		l.ports = append(l.ports, port)
		l.mu.Unlock()
	}
	about := []any{"port", port.Name, "listen", port.Listen, "clients_can", port.Allows, "remedy", port.Remedy}
	if port.UnlessACL {
		logger.Log(ctx, level, "port is open without credentials unless the brokers enable ACL", about...)
		return
	}
	logger.Log(ctx, level, "port is open without credentials", about...)
}

// Loopback reports whether only this host can reach addr.
func Loopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// Ports returns a copy of the list.
func (l *List) Ports() []protocol.OpenPort {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.ports)
}

// Reply is the response to QUORATE_LIST_OPEN_PORTS. l is nil if the program opened the server's listeners itself.
func (l *List) Reply(context.Context, remoting.Call[protocol.ListOpenPortsRequest]) (*remoting.Reply, error) {
	if l == nil {
		return nil, protocol.Errorf(protocol.SystemError, "the program that embeds this server does not report its ports")
	}
	body, err := fastjson.Marshal(protocol.OpenPortList{Ports: l.Ports()})
	return &remoting.Reply{Body: body}, err
}

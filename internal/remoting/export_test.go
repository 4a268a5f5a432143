package remoting

import "time"

// BytesInUse returns what the server's connections hold of its budgets.
func (s *Server) BytesInUse() int64 { return s.end.budgets.bytesInUse() }

// BytesInUse is the same for a client.
func (c *Client) BytesInUse() int64 { return c.end.budgets.bytesInUse() }

func (b *budgets) bytesInUse() int64 { return b.partial.inUse() + b.unsent.inUse() + b.kept.Load() }

// Poison makes the server overwrite read buffers after their use.
func (s *Server) Poison() { s.end.poison = true }

// Swamp does what overload.Swamped does. It is for inline handlers.
func (c *Conn) Swamp() { c.sends.swamped = true }

// SetSendTimeout goes below the least that ServerConfig allows.
func (s *Server) SetSendTimeout(d time.Duration) { s.end.shedding.timeout = d }

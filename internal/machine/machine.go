// Package machine reports the resources of the host. Callers decide how to budget them.
package machine

// PhysicalMemory returns the installed memory in bytes, or 0 if the system does not report it.
func PhysicalMemory() int64 { return physicalMemory() }

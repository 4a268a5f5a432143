// Package certexpiry reports when a server's TLS certificate expires: in the log, and in words for cluster health.
//
// Each server with a certificate runs one goroutine for that.
package certexpiry

import (
	"context"
	"log/slog"
	"time"
)

const (
	// Warning is how long before the expiry the warnings begin. deploy/monitoring/alerts.yaml has the same value.
	Warning = 30 * 24 * time.Hour
	// logInterval repeats the warning, so that log rotation does not hide it.
	logInterval = 24 * time.Hour

	// RuntimeKey is the expiry in a broker's runtime statistics, in Unix seconds.
	RuntimeKey = "tlsCertificateExpiry"
	// Remedy says how to renew a certificate.
	Remedy = "replace the file tls.server.certPath, which needs no restart; for a generated cluster, run quorate config generate --join DIR --renew"
)

// Source is a server's TLS settings.
type Source interface {
	// CertificateExpiry follows a renewal. It is zero, and stays so, if no certificate is configured.
	CertificateExpiry() time.Time
}

// Unix returns the expiry in Unix seconds, or 0 if no certificate is configured.
func Unix(from Source) int64 {
	if expiry := from.CertificateExpiry(); !expiry.IsZero() {
		return expiry.Unix()
	}
	return 0
}

// Watch logs at once, and then daily, if the configured certificate expires soon or has expired. It returns nil when ctx ends.
func Watch(ctx context.Context, from Source, logger *slog.Logger) error {
	ticker := time.NewTicker(logInterval)
	defer ticker.Stop()
	for {
		expiry := from.CertificateExpiry()
		about := []any{"expiry", expiry.UTC().Format(time.RFC3339), "remedy", Remedy}
		switch left := time.Until(expiry); {
		case left < 0:
			logger.Error("TLS server certificate has expired; clients that verify it cannot connect", about...)
		case left <= Warning:
			logger.Warn("TLS server certificate expires soon", about...)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

package bucket_test

import (
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/internal/bucket"
	"github.com/quorate/quorate/internal/bucket/buckettest"
)

// test/seaweed runs the same test against S3.
func TestDirectoryConforms(t *testing.T) {
	buckettest.Run(t, bucket.Config{URL: "file://" + filepath.ToSlash(t.TempDir()) + "/new dir"})
}

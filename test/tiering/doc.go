// Package tiering tests the backup and the archive on whole replica groups.
package tiering

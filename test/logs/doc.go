// Package logs tests what the servers of the recommended cluster log during planned operations and while a host is lost.
package logs

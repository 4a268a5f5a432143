// Package access tests authentication and authorization on clusters that run inside the test process.
package access

package broker

import (
	"github.com/quorate/quorate/broker/internal/control/users"
)

// RefusesUnsupported reports whether unsupported RocketMQ settings or state would stop a start on the store as it is now,
// instead of causing a warning. It changes no file.
func (c Config) RefusesUnsupported() (bool, error) {
	return c.survey(c.Store).Refuses()
}

// LacksUsers reports whether authentication is enabled although neither the configuration nor the store has a user.
func (c Config) LacksUsers() bool {
	a := c.Auth
	return a.Authentication && a.InitUser == "" && a.InnerCredentials == "" && !a.MigratePlain &&
		users.Absent(c.files(), c.Store.RootDir)
}

package views

import (
	"context"
	"crypto/sha256"
	"strings"

	"github.com/quorate/quorate/internal/protocol"
)

// User is a cluster user. A user whose settings or password differ between replica groups is listed once per variant.
type User struct {
	Name    string       `json:"name"`
	Super   bool         `json:"super"`
	Enabled bool         `json:"enabled"`
	Brokers List[string] `json:"brokers"`

	Inconsistent bool `json:"inconsistent" doc:"Another replica group lacks the user, or has other settings. Only a superuser's request compares passwords."`
}

// UserRef names a user.
type UserRef struct {
	User string `path:"user" maxLength:"255" doc:"A space follows the names . and .., which a URL cannot have"`
}

func (r *UserRef) name() string {
	if r.User == ". " || r.User == ".. " {
		return strings.TrimSpace(r.User)
	}
	return r.User
}

// UserCreation is the input of CreateUser.
type UserCreation struct {
	Body struct {
		Name     string `json:"name" minLength:"1" maxLength:"255"`
		Password string `json:"password" minLength:"1" maxLength:"1024"`
		Super    bool   `json:"super,omitempty"`
	}
}

// Subject names the user in the audit log.
func (c *UserCreation) Subject() string { return c.Body.Name }

// UserChange is the input of UpdateUser.
type UserChange struct {
	UserRef

	Body struct {
		Password string `json:"password,omitempty" maxLength:"1024" doc:"Unchanged if empty"`
		Enabled  *bool  `json:"enabled,omitempty" doc:"Unchanged if absent"`
	}
}

// Subject tells the audit log what the settings cannot show.
func (c *UserChange) Subject() string {
	if c.Body.Password != "" {
		return "(new password)"
	}
	return ""
}

// Users lists users, without their passwords.
func (v *View) Users(ctx context.Context, in *Paging) (Page[User], error) {
	all, err := v.cached(ctx, costly, "users", func(ctx context.Context) (Page[User], error) {
		r, err := v.registry(ctx)
		all, variants := Page[User]{Partial: r.Partial}, map[string]User{}
		read := func(b broker) ([]protocol.UserInfo, error) { return v.admin.Users(ctx, b.addr, "") }
		responded := 0
		for b, users := range all.gather(r.brokers, read) {
			responded++
			for _, info := range users {
				u := User{Name: info.Username, Super: strings.EqualFold(info.UserType, "Super"), Enabled: !strings.EqualFold(info.UserStatus, "disable")}
				key := keyOf(u, sha256.Sum256([]byte(info.Password))) // hashed, so that the order of the variants reveals nothing
				u.Brokers = append(variants[key].Brokers, b.name)
				variants[key] = u
			}
		}
		all.Items = sortedValues(variants)
		for i, u := range all.Items {
			all.Items[i].Inconsistent = len(u.Brokers) < responded
		}
		return all, err
	})
	return Paginate(all.Items, *in, all.Partial, func(u User) string { return u.Name }), err
}

// CreateUser adds a user to every replica group.
func (v *View) CreateUser(ctx context.Context, in *UserCreation) (Done, error) {
	user := protocol.UserInfo{Username: in.Body.Name, Password: in.Body.Password, UserType: "Normal"}
	if in.Body.Super {
		user.UserType = "Super"
	}
	return v.changeAccess(ctx, func(addr string) error { return v.admin.CreateUser(ctx, addr, user) })
}

// UpdateUser changes a user's password or status.
func (v *View) UpdateUser(ctx context.Context, in *UserChange) (Done, error) {
	user := protocol.UserInfo{Username: in.name(), Password: in.Body.Password}
	if enabled := in.Body.Enabled; enabled != nil {
		user.UserStatus = "disable"
		if *enabled {
			user.UserStatus = "enable"
		}
	}
	return v.changeAccess(ctx, func(addr string) error { return v.admin.UpdateUser(ctx, addr, user) })
}

// DeleteUser removes a user and its rules.
func (v *View) DeleteUser(ctx context.Context, in *UserRef) (Done, error) {
	return v.changeAccess(ctx, func(addr string) error { return v.admin.DeleteUser(ctx, addr, in.name()) })
}

func (v *View) changeAccess(ctx context.Context, change func(addr string) error) (Done, error) {
	return Done{}, v.admin.EachUserStore(ctx, "", change)
}

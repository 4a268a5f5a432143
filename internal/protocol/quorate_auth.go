package protocol

// Header fields of a signed request.
const (
	FieldAccessKey     = "AccessKey"
	FieldSignature     = "Signature"
	FieldSecurityToken = "SecurityToken"
)

// Header fields with which a proxy or a forwarding broker passes on a caller. See docs/development/formats/acl.md.
const (
	// FieldGRPCDateTime is a gRPC client's x-mq-date-time. FieldSignature is then that client's hexadecimal signature of it.
	FieldGRPCDateTime = "quorateGrpcDateTime"
	// FieldVoucher is a superuser's signature of the caller's address, or VoucherUnverified.
	FieldVoucher = "quorateVoucher"
	// VoucherUnverified says that the forwarder itself does not trust the address.
	VoucherUnverified = "-"
	// FieldRequireACL makes a broker enforce DeniedAuthentication or DeniedAuthorization for the request, or refuse it.
	FieldRequireACL = "quorateRequireAcl"
	// FieldSignedPrefix, followed by a field's name, holds the value that the client signed before a proxy changed it.
	FieldSignedPrefix = "quorateSigned."
)

// FieldDenied marks a NO_PERMISSION response that comes from access control, and names the failed step.
const (
	FieldDenied          = "quorateDenied"
	DeniedAuthentication = "authentication"
	DeniedAuthorization  = "authorization"
)

// WhoAmIRequest is QUORATE_WHO_AM_I. It needs valid credentials and no rights.
type WhoAmIRequest struct{}

func (*WhoAmIRequest) Code() RequestCode { return CodeQuorateWhoAmI }

// Identity is the response body of QUORATE_WHO_AM_I.
type Identity struct {
	Authentication bool   `json:"authentication"`         // the broker checks signatures
	Authorization  bool   `json:"authorization"`          // the broker checks policies
	FileEnforced   bool   `json:"fileEnforced,omitempty"` // plain_acl.yml is in force instead of the stored users
	FileInvalid    bool   `json:"fileInvalid,omitempty"`  // its last edit could not be loaded
	ForProxy       bool   `json:"forProxy,omitempty"`     // the broker checks more than usual, because a proxy requires it
	OwnShareOnly   bool   `json:"ownShareOnly,omitempty"` // the caller may not list the cluster; see FieldOwnShare
	Super          bool   `json:"super"`
	Username       string `json:"username"` // empty unless a signature was verified
	// CannotCreate has Topic or Group if no rule lets the caller create any.
	CannotCreate []string `json:"cannotCreate,omitempty"`
}

// CheckAccessRequest is QUORATE_CHECK_ACCESS. Checking another user needs Get on the cluster.
type CheckAccessRequest struct {
	Username string `ext:"username"`          // default: the caller
	Action   string `ext:"action,required"`   // such as "Pub"; "Sub,Get" accepts either
	Resource string `ext:"resource,required"` // such as "Topic:orders"
	SourceIP string `ext:"sourceIp"`          // default: the caller's address
}

func (*CheckAccessRequest) Code() RequestCode { return CodeQuorateCheckAccess }

// AccessDecision is the response body of QUORATE_CHECK_ACCESS.
type AccessDecision struct {
	Allowed    bool             `json:"allowed"`
	PolicyType string           `json:"policyType,omitempty"` // of Rule
	Reason     string           `json:"reason"`
	Rule       *PolicyEntryInfo `json:"rule,omitempty"` // nil if no rule decided
	SourceIP   string           `json:"sourceIp"`
}

// ExportUsersRequest is QUORATE_EXPORT_USERS, for superusers: one page of the users whose names sort after After.
type ExportUsersRequest struct {
	After string `ext:"after"`
}

func (*ExportUsersRequest) Code() RequestCode { return CodeQuorateExportUsers }

// SyncUsersRequest is QUORATE_SYNC_USERS: a replica fetches the user table, with encrypted passwords, unless it has Digest.
type SyncUsersRequest struct {
	Digest int64 `ext:"digest"`
}

func (*SyncUsersRequest) Code() RequestCode { return CodeQuorateSyncUsers }

// AccountList is the response body of QUORATE_EXPORT_USERS. It contains passwords.
type AccountList struct {
	Accounts []Account `json:"accounts"`
	More     bool      `json:"more"`
	// Deleted is on the last page: the users that were deleted and not created again. It is nil if the broker keeps no such list.
	Deleted []string `json:"deleted,omitzero"`
}

// UserState lets a tool find the replica group that has missed a change of a user. It has no password. RocketMQ and release 0.5
// respond with a UserInfo instead, which leaves the last two fields unset.
type UserState struct {
	Username   string `json:"username"` // empty if the user does not exist
	UserStatus string `json:"userStatus,omitempty"`
	Deleted    bool   `json:"deleted,omitempty"`
	// PasswordSetAt is in Unix milliseconds. It is 0 for a password from the configuration, or one that an earlier release has set.
	PasswordSetAt int64 `json:"passwordSetAt,omitempty"`
}

// Disabled reports whether the user exists and is disabled.
func (s UserState) Disabled() bool { return s.UserStatus == "disable" }

// Account is a user with its policies.
type Account struct {
	Policies []PolicyInfo `json:"policies,omitempty"`
	User     UserInfo     `json:"user"`
}

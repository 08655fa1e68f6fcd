package auth

import "time"

// Deprecated: Use Permissions.
type Rights = Permissions

// Deprecated: Use CachePermissions.
func Remember(r Permissions, d time.Duration, refusals bool) Permissions {
	return CachePermissions(r, d, refusals)
}

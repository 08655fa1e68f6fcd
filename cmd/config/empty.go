package config

import "slices"

// neverEmpty lists the flag names of the settings that fall back to their default when set to the empty string.
var neverEmpty = []string{"default-user", "default-vhost", "product", "product-version", "cluster-name", "auth-ldap-user-dn"}

// completeEmpty handles settings that were explicitly set to "". The default user keeps an empty password or permission. Settings in
// neverEmpty fall back to their default, with a warning.
func (s *Settings) completeEmpty() {
	f := &s.Node.First
	f.KeepEmpty = slices.Contains([]string{f.Password, f.Configure, f.Write, f.Read}, "")
	if f.Password == "" {
		s.warn("default_pass is empty, so the default user of a new cluster cannot log in with a password; set one or remove the setting")
	}
	for _, row := range s.table {
		if slices.Contains(neverEmpty, row.Flag) && row.Value.String() == "" {
			s.warn("%s: %s cannot be empty, so the default %q applies; set a value or remove the setting", row.source, row.Key(), row.Default)
		}
	}
}

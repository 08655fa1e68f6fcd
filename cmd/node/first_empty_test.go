package node

import "testing"

func TestEmptyPasswordAndPermissionsAreNotReplacedWithDefaults(t *testing.T) {
	f := First{Read: "^a", KeepEmpty: true}.withDefaults()
	if f.User != "guest" || f.VHost != "/" || f.Password != "" || f.Configure != "" || f.Write != "" || f.Read != "^a" {
		t.Errorf("%+v", f)
	}
}

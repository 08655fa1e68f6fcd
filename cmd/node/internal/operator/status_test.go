package operator

import "testing"

func TestWildcardListenAddressIsReplacedWithAReachableHost(t *testing.T) {
	for _, tc := range []struct{ listener, gossiped, registered, want string }{
		{"[::]:5672", "10.0.0.2:7947", "[::]:7947", "10.0.0.2:5672"},
		{"0.0.0.0:5672", "[fd00::2]:7947", "", "[fd00::2]:5672"},
		{":5672", "", "n2.example.org:7947", "n2.example.org:5672"},
		{"192.0.2.1:5672", "10.0.0.2:7947", "", "192.0.2.1:5672"},
		{"[::]:5672", "", "[::]:7947", "[::]:5672"},
		{"", "10.0.0.2:7947", "", ""},
	} {
		if got := reachable(tc.listener, tc.gossiped, tc.registered); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

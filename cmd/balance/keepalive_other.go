//go:build !linux

package balance

import "net"

// setUserTimeout does nothing, because only Linux has this setting.
func setUserTimeout(*net.TCPConn) {}

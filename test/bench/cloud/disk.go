//go:build linux

package cloud

import (
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// disk delays the syncs of one thread and of the processes that the thread starts. See seccomp_unotify(2).
type disk struct {
	calls chan func() // run on the thread
	line  *delayLine
}

// notification is struct seccomp_notif.
type notification struct {
	id uint64
	_  [72]byte
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     [12]byte
	flags uint32
}

func openDisk() (*disk, error) {
	d := &disk{calls: make(chan func())}
	go func() {
		runtime.LockOSThread() // never unlocked, because a filter cannot be removed
		for call := range d.calls {
			call()
		}
	}()
	var fd int
	if err := d.run(func() (err error) { fd, err = interceptSyncs(); return err }); err != nil {
		close(d.calls)
		return nil, fmt.Errorf("install the seccomp filter that delays syncs, which needs Linux 5.19 or later: %w", err)
	}
	d.line = startDelayLine(fd, syncDelay, func() (func() error, error) { return receiveSync(fd) })
	return d, nil
}

func (d *disk) run(do func() error) error {
	done := make(chan error)
	d.calls <- func() { done <- do() }
	return <-done
}

func (d *disk) close() error {
	defer close(d.calls)
	return d.line.close()
}

// interceptSyncs installs the filter on the calling thread. It returns the descriptor that reports the suspended calls.
func interceptSyncs() (int, error) {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // load the system call's number
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// Without WAIT_KILLABLE_RECV, a signal would restart the call and its delay.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

func receiveSync(fd int) (release func() error, err error) {
	var n notification
	if waiting, err := seccompIoctl(fd, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n)); !waiting {
		return nil, err
	}
	return func() error {
		_, err := seccompIoctl(fd, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}))
		return err
	}, nil
}

// seccompIoctl returns false without an error if the suspended thread was interrupted or killed.
func seccompIoctl(fd int, request uintptr, arg unsafe.Pointer) (waiting bool, err error) {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg)); errno {
		case 0, unix.ENOENT:
			return errno == 0, nil
		case unix.EINTR:
		default:
			return false, os.NewSyscallError("seccomp ioctl", errno)
		}
	}
}

package datadir

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// fileSystems lists the known file systems by the type that statfs reports.
var fileSystems = map[uint32]fileSystem{
	unix.EXT4_SUPER_MAGIC:      {name: "ext2, ext3 or ext4"},
	unix.XFS_SUPER_MAGIC:       {name: "XFS"},
	unix.OVERLAYFS_SUPER_MAGIC: {name: "OverlayFS"}, // it hides the file system that it writes to
	unix.BTRFS_SUPER_MAGIC:     {"Btrfs", riskCopyOnWrite},
	unix.BCACHEFS_SUPER_MAGIC:  {"bcachefs", riskCopyOnWrite},
	unix.F2FS_SUPER_MAGIC:      {"F2FS", riskCopyOnWrite},
	0x2fc12fc1:                 {"ZFS", riskCopyOnWrite},
	unix.NFS_SUPER_MAGIC:       {"NFS", riskNetwork},
	unix.CIFS_SUPER_MAGIC:      {"SMB", riskNetwork},
	unix.SMB2_SUPER_MAGIC:      {"SMB", riskNetwork},
	unix.CEPH_SUPER_MAGIC:      {"CephFS", riskNetwork},
	unix.V9FS_MAGIC:            {"9p", riskNetwork},
	unix.FUSE_SUPER_MAGIC:      {"FUSE", riskNetwork},
	unix.TMPFS_MAGIC:           {"tmpfs", riskMemory},
	unix.RAMFS_MAGIC:           {"ramfs", riskMemory},
}

func fileSystemOf(dir string) (fileSystem, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return fileSystem{}, err
	}
	found := fileSystemByType(uint32(stat.Type))
	if found.risk == "" && lacksFallocate(dir) {
		found.risk = riskNoAllocate
	}
	return found, nil
}

func fileSystemByType(magic uint32) fileSystem {
	if found, known := fileSystems[magic]; known {
		return found
	}
	return fileSystem{fmt.Sprintf("type %#x", magic), riskUntested}
}

// lacksFallocate tries fallocate on an unnamed file. It returns false if the attempt proves nothing, for example on a full disk.
func lacksFallocate(dir string) bool {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return errors.Is(unix.Fallocate(fd, 0, 0, 1), unix.EOPNOTSUPP)
}

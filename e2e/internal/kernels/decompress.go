package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
)

// decompress returns the file to boot. An x86 kernel that is compressed with xz takes 15 s to unpack
// itself in emulation. So it is unpacked into dir, and QEMU starts it at its PVH entry point. Other
// kernels stay as they are.
func decompress(ctx context.Context, kernel, dir string) (string, error) {
	// Offsets in the header of a bzImage, from the x86 boot protocol.
	const setupSectors, signature, payloadOffset, sector = 0x1f1, 0x202, 0x248, 512
	file, err := os.ReadFile(kernel)
	if err != nil || len(file) < 2*sector || !bytes.HasPrefix(file[signature:], []byte("HdrS")) {
		return kernel, err
	}
	start := (int(file[setupSectors])+1)*sector + int(binary.LittleEndian.Uint32(file[payloadOffset:]))
	payload := file[min(start, len(file)):]
	if !bytes.HasPrefix(payload, []byte("\xfd7zXZ")) {
		return kernel, nil
	}
	cmd := exec.CommandContext(ctx, "xz", "--decompress", "--single-stream")
	cmd.Stdin = bytes.NewReader(payload)
	elf, err := output(cmd)
	if err != nil {
		return "", err
	}
	plain := filepath.Join(dir, "vmlinux")
	return plain, os.WriteFile(plain, []byte(elf), 0o644)
}

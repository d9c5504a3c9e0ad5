package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"

	"golang.org/x/sys/unix"

	"earshot/cmd/earshot/config"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/internal/supervisor"
	"earshot/internal/text/secret"
	"earshot/raftstore/transport"
)

// A wrong file reaches all nodes at once. So with --last-good, a member starts with the config and the key that last worked.

// lastGoodFile is in the data directory.
const lastGoodFile = "last-good.json"

// envState is where systemd has the unit keep its state.
const envState = "STATE_DIRECTORY"

type lastGood struct {
	File   string `json:"file"`
	Config []byte `json:"config"`
	Key    string `json:"key"`
}

// LoadConfig reads the config file. With useLastGood it returns the last good one in place of an error, if it can.
func LoadConfig(file string, useLastGood bool) (config.Config, error) {
	cfg, err := loadConfig(file)
	cfg.File, cfg.LastGood = file, useLastGood
	if err == nil {
		return cfg, nil
	}
	if good, _, found := findLastGood(cfg, err); found {
		return good, nil
	}
	return cfg, err
}

func loadConfig(file string) (cfg config.Config, err error) {
	err = supervisor.ErrPanic
	_ = supervisor.Do("config reader", func() { cfg, err = config.LoadWithText(file) })
	return cfg, err
}

var anyPath = regexp.MustCompile(`/[^\s"',#}\]]+`)

// findLastGood returns what takes the place of a config that has a fault.
func findLastGood(wrong config.Config, fault error) (cfg config.Config, key transport.Key, found bool) {
	if !wrong.LastGood {
		return cfg, key, false
	}
	// The typo may be in the very line of data_dir.
	dirs := append([]string{wrong.DataDir, os.Getenv("EARSHOT_DATA_DIR")}, anyPath.FindAllString(wrong.Text, 1000)...)
	file, _ := filepath.Abs(wrong.File) // without it nothing matches
	for _, dir := range append(dirs, os.Getenv(envState), config.DefaultDataDir) {
		var good lastGood
		data, err := readOwn(filepath.Join(dir, lastGoodFile))
		if dir == "" || err != nil || json.Unmarshal(data, &good) != nil || good.File != file {
			continue
		}
		cfg, errConfig := config.Parse(wrong.File, good.Config)
		key, errKey := transport.ParseKey(good.Key)
		cfg.Text, cfg.LastGood, cfg.Fault = string(good.Config), true, fault
		if errConfig == nil && errKey == nil && (Removal{cfg.DataDir}).has("raft.db") {
			return cfg, key, true
		}
	}
	return cfg, key, false
}

// readOwn reads a file that no other user can have written. A config names programs, which run as root.
func readOwn(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var stat unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &stat); err != nil || int(stat.Uid) != os.Geteuid() || stat.Mode != unix.S_IFREG|0o600 {
		return nil, errors.Join(err, os.ErrPermission)
	}
	return io.ReadAll(f)
}

// readKey reads the key file, or takes the last good key. The status warns of the file.
func readKey(cfg config.Config, log *slog.Logger) (transport.Key, error) {
	key, err := config.ReadKey(cfg.KeyFile)
	if err == nil {
		return key, nil
	}
	if good, key, found := findLastGood(cfg, err); found && good.DataDir == cfg.DataDir {
		log.Warn("cannot read the key file: starting with the last good key", "error", err)
		return key, nil
	}
	return key, err
}

// openOrLastGood is for faults that only a start shows, such as a wrong `listen` or `node`.
func openOrLastGood(cfg config.Config, open func(config.Config) (*node, error)) (*node, error) {
	n, err := open(cfg)
	if err != nil {
		good, _, found := findLastGood(cfg, fmt.Errorf("%s: %w", cfg.File, err))
		if !found || good.Text == cfg.Text {
			return nil, err
		}
		n, _ = open(good)
		if n == nil {
			return nil, err
		}
	}
	if n.cfg.Fault != nil {
		n.log.Error("config file has an error: starting with the last good config", "error", secret.Error(n.cfg.Fault))
	}
	return n, nil
}

// keepLastGood saves each config that has worked, until ctx ends. A slow disk delays nothing else.
func (n *node) keepLastGood(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.goodChanged:
		}
		if err := n.saveLastGood(*n.good.Load()); err != nil {
			n.log.Warn("cannot save the config for --last-good", "error", err)
		}
	}
}

// worked takes in a config that is in effect.
func (n *node) worked(cfg config.Config) {
	if n.cfg.LastGood && len(api.Compare(n.cfg.Values, cfg.Values).Restart) == 0 {
		n.good.Store(&cfg.Text)
		protocol.Signal(n.goodChanged)
	}
}

func (n *node) saveLastGood(text string) error {
	file, errFile := filepath.Abs(n.cfg.File)
	path, errPath := filepath.Abs(filepath.Join(n.cfg.DataDir, lastGoodFile))
	data, err := json.Marshal(lastGood{file, []byte(text), n.store.Keys().Current().Text()})
	if old, _ := readOwn(path); errors.Join(errFile, errPath, err) != nil || bytes.Equal(old, data) {
		return errors.Join(errFile, errPath, err)
	}
	if state := os.Getenv(envState); state != "" && state != filepath.Dir(path) { // an empty file names no data_dir
		_ = os.Remove(filepath.Join(state, lastGoodFile))
		_ = os.Symlink(path, filepath.Join(state, lastGoodFile))
	}
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), path)
}

package config

import (
	"cmp"
	"os"
)

// AgentSocket returns the socket at which the commands look for the agent: the one from the
// environment, from the config file, or the default one. The file may have errors, which are for
// other commands to tell.
func AgentSocket() string {
	if socket := os.Getenv(EnvSocket); socket != "" {
		return socket
	}
	l := newLoader(cmp.Or(os.Getenv(EnvFile), DefaultFile))
	if data, err := readLimited(l.file); err == nil {
		l.readFile(data)
	}
	socket := l.viper.GetString("socket")
	// The agent may still have the default socket, until it restarts.
	if socket == "" || !exists(socket) && exists(defaultSocket) {
		return defaultSocket
	}
	return socket
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

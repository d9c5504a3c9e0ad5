package health

import (
	"context"
	"errors"
	"net"

	"golang.org/x/crypto/ssh"
)

// errKeySeen ends a handshake before the login.
var errKeySeen = errors.New("the host key is known")

// HostKeys returns the fingerprints of an SSH server's public keys, by their type. A client sticks to the type that it has
// met first, so each one counts. It has none if the server does not speak SSH.
func HostKeys(ctx context.Context, address string) map[string]string {
	keys := map[string]string{}
	for _, algorithms := range [][]string{
		{ssh.KeyAlgoED25519}, {ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521}, {ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256},
	} {
		conn, err := dial(ctx, address)
		if err != nil {
			return nil
		}
		_, _, _, err = ssh.NewClientConn(conn, address, &ssh.ClientConfig{
			ClientVersion: "SSH-2.0-earshot-check", HostKeyAlgorithms: algorithms,
			HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
				keys[key.Type()] = ssh.FingerprintSHA256(key)
				return errKeySeen
			},
		})
		conn.Close()
		_, lacksType := errors.AsType[*ssh.AlgorithmNegotiationError](err)
		if !errors.Is(err, errKeySeen) && !lacksType { // a part of the keys would look like other keys
			return nil
		}
	}
	return keys
}

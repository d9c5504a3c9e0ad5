package transport

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// A node that was removed before a rotation has only the old key, so it cannot ask anything. But it must learn that
// the cluster went on without it. So members keep a notice for each key that they have retired: a value that only a
// holder of that key can make or check. A client that offers such a key gets the notice as the name in a certificate
// that nobody trusts. The handshake fails as for any other wrong key.

// ErrRetiredKey is wrapped, beside ErrWrongKey, if the other node has replaced this node's key by a rotation.
var ErrRetiredKey = errors.New("a rotation has replaced this node's")

// Notice proves to a holder of the key that it was retired. It reveals nothing about the key.
func (k Key) Notice() string {
	mac := hmac.New(sha256.New, []byte(k.text))
	mac.Write([]byte("earshot retired key 1"))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// SetNotices sets the notices of retired keys, by their ids. Nobody may write to the map afterwards.
func (p *Port) SetNotices(notices map[string]string) { p.notices.Store(&notices) }

// noticeFor returns the config for a client that offers a retired key and no other one; else nil.
func (p *Port) noticeFor(offered []string) (*tls.Config, error) {
	notices := p.notices.Load()
	notice := ""
	for _, name := range offered {
		if p.keys.Load().find(name) != nil || notices == nil {
			return nil, nil
		}
		if id, isKey := strings.CutPrefix(name, protocolKey); isKey && notice == "" {
			notice = (*notices)[id]
		}
	}
	if notice == "" {
		return nil, nil
	}
	seed := make([]byte, ed25519.SeedSize)
	rand.Read(seed)
	nobody, err := issueIdentity(seed, notice, p.options.ServerID)
	if err != nil {
		return nil, err
	}
	return nobody.serverConfig(protocolRaft, protocolHTTP), nil
}

// explainDial is explain for a connection that this node has opened. A notice counts only for the one key that the
// node has now: it may have finished the same rotation meanwhile.
func (p *Port) explainDial(address string, err error) error {
	var refused *tls.CertificateVerificationError
	if held := p.keys.Load().held; errors.As(err, &refused) && len(held) == 1 && len(refused.UnverifiedCertificates) > 0 &&
		hmac.Equal([]byte(refused.UnverifiedCertificates[0].Subject.CommonName), []byte(held[0].key.Notice())) {
		return fmt.Errorf("%w: %w", explain(address, err), ErrRetiredKey)
	}
	return explain(address, err)
}

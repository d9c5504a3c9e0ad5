package health

import "slices"

// Kind is the key that names what a check looks at.
type Kind string

const (
	kindHTTP    Kind = "http"
	kindHTTPS   Kind = "https"
	kindTCP     Kind = "tcp"
	kindDNS     Kind = "dns"
	kindExec    Kind = "exec"
	kindProcess Kind = "process"
	kindFile    Kind = "file"
	kindBanner  Kind = "banner"
	kindSocket  Kind = "socket"
)

// Kinds has all kinds, in the order of the documentation.
func Kinds() []Kind {
	return []Kind{kindHTTP, kindHTTPS, kindTCP, kindDNS, kindExec, kindProcess, kindFile, kindBanner, kindSocket}
}

// Takes reports whether a check of this kind can have the key.
func (k Kind) Takes(key string) bool {
	switch key {
	case "interval", "timeout", "fall", "rise", "grace":
		return true
	}
	keys := map[Kind][]string{
		kindHTTP:   {"method", "host", "status", "expect", "redirects"},
		kindHTTPS:  {"method", "host", "status", "expect", "redirects", "verify"},
		kindDNS:    {"name", "type", "transport", "status", "expect"},
		kindExec:   {"status", "expect"},
		kindFile:   {"expect"},
		kindBanner: {"address", "expect"},
	}
	return slices.Contains(keys[k], key)
}

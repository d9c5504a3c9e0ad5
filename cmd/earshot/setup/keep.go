package setup

import (
	"bytes"
	"iter"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/config/typed"
)

// A machine that joins again has a config of its own. What its user has added stays.

// notKept are keys that join decides about, also where its file leaves them out.
var notKept = []string{"role", "key_file", "data_dir", "socket"}

// keeping returns the text of a new config with what the user has added to the old one, and says what that is.
func (m Machine) keeping(w Welcome, text []byte) []byte {
	old, err := os.ReadFile(m.Config)
	if err != nil {
		return text
	}
	merged, kept, dropped := mergeConfig(typed.Clean(old), text, w.Services)
	if _, err := config.Parse(m.Config, merged); err != nil {
		merged, kept, dropped = text, nil, append(kept, dropped...)
	}
	if len(kept) > 0 {
		m.say("config", "keeps %s from the old file", strings.Join(kept, ", "))
	}
	if len(dropped) > 0 {
		m.warn("the new config leaves out "+strings.Join(dropped, ", "), "copy what you need from "+m.Config+".old")
	}
	return merged
}

// mergeConfig adds the keys of an old config that a new one lacks. A service stays only if the cluster has it:
// the agent would define any other.
func mergeConfig(old, text []byte, offers []offer) (merged []byte, kept, dropped []string) {
	var was, is yaml.Node
	if yaml.Unmarshal(old, &was) != nil || yaml.Unmarshal(text, &is) != nil || len(was.Content) == 0 {
		return text, nil, nil
	}
	top := is.Content[0]
	for key, value := range pairs(was.Content[0]) {
		switch have := valueOf(top, key.Value); {
		case key.Value == "services":
			for name, entry := range pairs(value) {
				known := slices.ContainsFunc(offers, func(o offer) bool {
					address, _, _ := strings.Cut(valueOf(entry, "address").Value, "/")
					return o.Name == name.Value && o.Address.String() == address
				})
				switch {
				case valueOf(entry, "initial").Value == "true" && (!known || valueOf(entry, "prefer").IsZero()): // init or join wrote it
				case !known || !valueOf(top, "role").IsZero():
					dropped = append(dropped, "service "+name.Value)
				default:
					if valueOf(top, "services").IsZero() {
						setValue(top, key, &yaml.Node{Kind: yaml.MappingNode})
					}
					setValue(valueOf(top, "services"), name, entry)
					kept = append(kept, "service "+name.Value)
				}
			}
		case have.Value == value.Value && !have.IsZero():
		case slices.Contains(notKept, key.Value):
			dropped = append(dropped, key.Value)
		case have.IsZero() || key.Value == "http":
			setValue(top, key, value)
			kept = append(kept, key.Value)
		}
	}
	if len(kept) == 0 {
		return text, nil, dropped
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	_ = encoder.Encode(&is) // the caller parses the result
	return out.Bytes(), kept, dropped
}

// pairs yields the keys and values of a mapping.
func pairs(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content) && yield(n.Content[i], n.Content[i+1]); {
			i += 2
		}
	}
}

// valueOf returns an empty node if the mapping lacks the key.
func valueOf(n *yaml.Node, name string) *yaml.Node {
	for key, value := range pairs(n) {
		if key.Value == name {
			return value
		}
	}
	return new(yaml.Node)
}

func setValue(n, key, value *yaml.Node) {
	if have := valueOf(n, key.Value); !have.IsZero() {
		*have = *value
		return
	}
	n.Content = append(n.Content, key, value)
}

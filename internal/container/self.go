package container

import "os"

// kind is what an engine or an image says of this process. systemd does not pass it on to a unit.
func kind() string { return os.Getenv("container") }

// Inside reports whether this program knows that it runs in a container. Podman tells it, and so does Earshot's image.
func Inside() bool { return kind() != "" }

// InImage reports whether this program runs from Earshot's image.
func InImage() bool { return kind() == "oci" }

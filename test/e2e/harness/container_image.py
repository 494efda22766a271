"""What packaging/Containerfile says about the image. Tests that stand in for a container engine apply these settings."""

import json
import re
import string

import harness

BUILD_STAGE, TEXT = (harness.TOP / "packaging/Containerfile").read_text().replace("\\\n", " ").split("FROM scratch")
TEXT = string.Template(TEXT).safe_substitute(dict(re.findall(r"^ARG (\w+)=(.*)$", TEXT, re.MULTILINE)))


def instruction(name):
    (arguments,) = re.findall(rf"^{name} (.*)$", TEXT, re.MULTILINE)
    return arguments


ENVIRONMENT = dict(setting.split("=", 1) for setting in instruction("ENV").split())
USER, GROUP = map(int, instruction("USER").split(":"))
WORKDIR = instruction("WORKDIR")
# Without a shell in the image, it must be a JSON list.
COMMAND = json.loads(instruction("CMD"))

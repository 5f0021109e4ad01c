"""Builds the manual in docs/ as a searchable site with Zensical.

Usage: build_site.py OUTPUT FILES_URL

The site is written to OUTPUT/html. Links to other files of the repository lead below FILES_URL.
"""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"

RELATIVE_LINK = re.compile(r"\]\((?![a-z]+://)([^)#]+)(#[^)]*)?\)")

# The records of decisions would crowd the guides out of the search results.
NOT_SEARCHED = "---\nsearch:\n  exclude: true\n---\n"

type Navigation = list[str | dict[str, Navigation]]


def with_outside_links(page: Path, files_url: str) -> str:
    """Returns the text of a page, with a URL in place of each link to a file that the site lacks."""

    def replace(link: re.Match[str]) -> str:
        target = (page.parent / link[1]).resolve()
        if target.is_file() and target.is_relative_to(DOCS):
            return link[0]
        return f"]({files_url}/{target.relative_to(ROOT)}{link[2] or ''})"

    return RELATIVE_LINK.sub(replace, page.read_text())


def pages_linked_in(text: str) -> Navigation:
    """Returns the pages of the manual that a section of the index links to. A folder becomes a group of pages."""
    pages: Navigation = []
    for path, _anchor in RELATIVE_LINK.findall(text):
        target = (DOCS / path).resolve()
        if not target.is_relative_to(DOCS):
            continue
        if target.is_dir():
            group: Navigation = [f"{path}/{page.name}" for page in sorted(target.glob("*.md"))]
            pages.append({target.name.capitalize(): group})
        else:
            pages.append(path)
    return pages


def navigation() -> Navigation:
    """Returns the menu, which follows the sections of docs/README.md."""
    menu: Navigation = ["README.md"]
    for section in (DOCS / "README.md").read_text().split("\n## ")[1:]:
        title, _, text = section.partition("\n")
        menu.append({title: pages_linked_in(text)})
    return menu


def configuration() -> dict[str, object]:
    """Returns the settings of Zensical."""
    mermaid = {"name": "mermaid", "class": "mermaid", "format": "pymdownx.superfences.fence_code_format"}
    return {
        "site_name": "Hanse",
        "docs_dir": "pages",
        "site_dir": "html",
        "nav": navigation(),
        # Without `font`, each visit would load fonts from Google.
        "theme": {"font": False, "features": ["content.code.copy", "navigation.footer", "search.highlight"]},
        "markdown_extensions": [
            "tables",
            # Keeps the numbers of a list that a block of code interrupts.
            "sane_lists",
            "pymdownx.highlight",
            {"toc": {"permalink": True}},
            {"pymdownx.superfences": {"custom_fences": [mermaid]}},
        ],
    }


def build(output: Path, files_url: str) -> None:
    """Copies the pages below `output`, and builds the site there. A link to a missing page or heading fails the build."""
    pages = output / "pages"
    shutil.rmtree(pages, ignore_errors=True)
    shutil.copytree(DOCS, pages)
    for page in DOCS.rglob("*.md"):
        header = NOT_SEARCHED if page.parent.name == "adr" else ""
        (pages / page.relative_to(DOCS)).write_text(header + with_outside_links(page, files_url))
    # JSON is a subset of YAML.
    settings = output / "mkdocs.yml"
    settings.write_text(json.dumps(configuration()))
    subprocess.run([sys.executable, "-m", "zensical", "build", "--clean", "--strict", "--config-file", settings], check=True)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    build(Path(sys.argv[1]).resolve(), sys.argv[2])

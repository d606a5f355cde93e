"""Takes examples from the pages of the manual."""

import re


def code_blocks(page: str, language: str) -> list[str]:
    """Returns the contents of a page's blocks in one language."""
    return re.findall(rf"```{language}\n(.*?)```", page, re.DOTALL)

"""The clients of object stores that backup scripts use, for ``k8sha lint``."""

from pytest_k8sha.extension import Image, LintRules

LINT_RULES = [
    LintRules(
        uploads=(
            "aws",
            "s3cmd",
            "s5cmd",
            "rclone",
            "mc",
            "gsutil",
            "gcloud",
            "az",
            "azcopy",
            "ossutil",
            "restic",
        ),
        images=(Image(repositories=("amazon/aws-cli",), programs=("aws",)),),
    )
]

from lab.logs.pod_specs import pod_template


def test_a_job_template_without_a_spec_does_not_hide_the_pod_template():
    template = {"spec": {"containers": []}}
    item = {"kind": "Custom", "spec": {"jobTemplate": {}, "template": template}}
    assert pod_template(item) is template

FROM cascade-lab/python:3.11
RUN for folder in python3 python3.11; do mkdir -p /usr/local/lib/$folder && cp -a /usr/lib/$folder/. /usr/local/lib/$folder/ && rm -r /usr/lib/$folder; done \
 && mv /usr/bin/python3.11 /usr/local/bin/ && rm /usr/bin/python* /usr/bin/pip* \
 && ln -s python3.11 /usr/local/bin/python3 && ln -s python3 /usr/local/bin/python && python3 -m pip --version

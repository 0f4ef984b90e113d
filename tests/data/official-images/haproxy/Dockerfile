FROM cascade-lab/haproxy:2.6
RUN rm /usr/local/sbin/haproxy && mv /usr/sbin/haproxy /usr/local/sbin/ \
 && sed -i '/^haproxy:/d' /etc/passwd && echo haproxy:x:99:99::/var/lib/haproxy:/bin/sh >>/etc/passwd
